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
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// initSystem is what the guest's init expects of its machine: clocks that start at zero, and for systemd a cgroup tree and a /run.
type initSystem struct{ base }

func (r initSystem) setUp(_ context.Context, b *Box) error {
	if b.restored() {
		return nil
	}
	root, args := r.MountPoint(b.CTID), initArgs(b.Container)
	b.kind = findInit(b.Container, root)
	if b.boots, b.systemd = b.kind.(*guest.Systemd); b.systemd {
		b.boots.FullSandbox = b.Spec.FullSandbox
		b.boots.NestedNamespaces = r.agentsAreCurrent() && slices.Contains(criu.Features(r.cfg.CRIU), "nested-namespaces")
	}
	if b.Mode != Boot {
		return nil
	}
	err := guestfs.Within(root, 0, func(root *guestfs.Root) (err error) {
		b.needs, err = b.kind.Examine(root, args)
		return err
	})
	if errors.Is(err, guestfs.ErrTooMuch) || errors.Is(err, guestfs.ErrUnread) { // only a running guest can mend that
		b.warn("its init system was not examined: " + err.Error())
		return nil
	}
	return err
}

func (initSystem) configure(b *Box, cfg *configs.Config) {
	if b.Mode != Boot && b.Mode != Trial {
		return
	}
	if cfg.TimeOffsets = guest.ClockOffsets(); cfg.TimeOffsets != nil {
		cfg.Namespaces = append(cfg.Namespaces, configs.Namespace{Type: configs.NEWTIME})
	}
	if b.boots != nil {
		limitPidfds(cfg.Seccomp, b.boots.Pidfds())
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

func (r initSystem) attach(_ context.Context, b *Box) error {
	if b.Mode == Boot {
		if err := guestfs.Within(b.rootInside(), b.IDBase, b.kind.Configure); err != nil { // a full disk must not keep it from starting
			b.warn("its init system is not set up for a container: " + err.Error())
		}
	}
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

// blockers refuses a container that was started with full sandboxing, some of which cannot even be detected, or for another systemd or kernel.
func (initSystem) blockers(b *Box, _ *carry.Guest) ([]cluster.Blocker, error) {
	if markFullSandbox.isSet(b.DeviceDir()) {
		return []cluster.Blocker{{Code: "sandbox", Reason: "it was started with --sandbox full", Remedy: carry.RestartRemedy}}, nil
	}
	if !b.systemd {
		return nil, nil
	}
	if got, due := guest.RunningPidfds(b.Init, b.IDBase); got == due {
		return nil, nil
	}
	return []cluster.Blocker{{Code: "sandbox", Remedy: "restart it, or " + carry.RestartRemedy,
		Reason: "its systemd or its kernel is newer than at its start, and systemd now knows processes by IDs that a move would change"}}, nil
}

// agentsAreCurrent tells whether every agent of the cluster restores what those before store format 5 could not.
func (h *Host) agentsAreCurrent() bool { return h.agentsFormat.Load() >= cluster.Format5 }

// AgentsFormat is the value of [Host.SetAgentsFormat].
func (h *Host) AgentsFormat() int { return int(h.agentsFormat.Load()) }

// SetAgentsFormat notes the lowest store format among the cluster's agents. Guests that start from now on do without what those cannot restore.
func (h *Host) SetAgentsFormat(format int) { h.agentsFormat.Store(int64(format)) }

// CgroupTree returns the container's v2 cgroup, and whether the guest manages what is below it.
func (b *Box) CgroupTree() (dir string, delegated bool) {
	dir = b.Cgroups.Path("")
	return dir, dir != "" && markSystemd.isSet(b.DeviceDir())
}
