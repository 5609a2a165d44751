package sandbox

import (
	"context"
	"errors"
	"slices"

	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/cgtree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// initSystem is what the guest's init expects of its machine: clocks that start at zero, and for systemd a cgroup tree and a /run.
type initSystem struct{ base }

func (r initSystem) setUp(_ context.Context, b *Box) error {
	if b.restored() {
		return nil
	}
	if b.boots = guest.FindSystemd(r.MountPoint(b.CTID), initArgs(b.Container)[0]); b.boots != nil {
		b.systemd, b.boots.FullSandbox = true, b.Spec.FullSandbox
		b.boots.NestedNamespaces = r.agentsFormat.Load() >= cluster.Format5 && slices.Contains(criu.Features(r.cfg.CRIU), "nested-namespaces")
	}
	return nil
}

func (initSystem) configure(b *Box, cfg *configs.Config) {
	if b.Mode != Boot && b.Mode != Trial {
		return
	}
	if cfg.TimeOffsets = guest.ClockOffsets(); cfg.TimeOffsets != nil {
		cfg.Namespaces = append(cfg.Namespaces, configs.Namespace{Type: configs.NEWTIME})
	}
	if b.boots != nil && b.boots.RemembersPidfds() && !b.Spec.FullSandbox {
		withoutPidfds(cfg.Seccomp)
	}
}

func (initSystem) mounts(b *Box) []mount {
	if !b.systemd {
		return nil
	}
	return []mount{
		{Type: "tmpfs", Destination: "/run", Flags: unix.MS_NOSUID | unix.MS_NODEV, Data: "mode=755"},
		{Key: "vz-devices", Destination: guest.DeviceAnchor, Source: b.DeviceDir()},
		{Key: "vz-cgroup", Destination: guest.CgroupMount, Source: b.Cgroups.Path("")}, // no source on a host that mounts only v1
	}
}

func (initSystem) attach(_ context.Context, b *Box) error {
	dev := b.DeviceDir()
	if b.Spec.FullSandbox && !b.restored() {
		if err := markFullSandbox.set(dev); err != nil {
			return err
		}
	}
	if b.boots != nil {
		binds := []guest.Bind{{Source: dev, Target: guest.DeviceAnchor, ReadOnly: true}}
		if tree := b.Cgroups.Path(""); tree != "" {
			if err := errors.Join(cgtree.Delegate(tree, int(b.IDBase)), cgroup.MakeInitScope(tree, int(b.IDBase))); err != nil {
				return err
			}
			binds = append(binds, guest.Bind{Source: tree, Target: guest.CgroupMount})
		}
		if err := b.boots.Setup(b.Init, int(b.IDBase), binds); err != nil {
			return err
		}
	}
	if !b.systemd {
		return nil
	}
	return markSystemd.set(dev)
}

// blockers refuses a container that was started with full sandboxing: some of that cannot even be detected.
func (initSystem) blockers(b *Box, _ *carry.Guest) ([]cluster.Blocker, error) {
	if !markFullSandbox.isSet(b.DeviceDir()) {
		return nil, nil
	}
	return []cluster.Blocker{{Code: "sandbox", Reason: "it was started with --sandbox full", Remedy: carry.RestartRemedy}}, nil
}

// SetAgentsFormat notes the lowest store format among the cluster's agents. Guests that start from now on do without what those cannot restore.
func (h *Host) SetAgentsFormat(format int) { h.agentsFormat.Store(int64(format)) }

// CgroupTree returns the container's v2 cgroup, and whether the guest manages what is below it.
func (b *Box) CgroupTree() (dir string, delegated bool) {
	dir = b.Cgroups.Path("")
	return dir, dir != "" && markSystemd.isSet(b.DeviceDir())
}
