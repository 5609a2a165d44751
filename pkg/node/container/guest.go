package container

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/cgtree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// A marker is an empty file in a container's device directory. It lasts as long as the container runs on this node.
type marker string

const (
	markSystemd     marker = "systemd"      // it was started for systemd
	markFullSandbox marker = "full-sandbox" // it was started with Spec.FullSandbox
	markIncomplete  marker = "incomplete"   // its set-up is under way, or the agent died in it
)

func (m marker) path(dev string) string { return filepath.Join(dev, string(m)) }
func (m marker) set(dev string) error   { return os.WriteFile(m.path(dev), nil, 0o600) }

func (m marker) isSet(dev string) bool {
	_, err := os.Lstat(m.path(dev))
	return err == nil
}

// launchRequest adds to a container's configuration what only a start needs. systemd is nil for another init.
func (r *Runtime) launchRequest(c cluster.Container, systemd *guest.Systemd) launchRequest {
	cfg := r.config(c)
	req := launchRequest{StateRoot: r.stateRoot(), CTID: c.CTID, Config: cfg, Args: initArgs(c), Env: initEnv(c)}
	if cfg.TimeOffsets = guest.ClockOffsets(); cfg.TimeOffsets != nil {
		cfg.Namespaces = append(cfg.Namespaces, configs.Namespace{Type: configs.NEWTIME})
	}
	if systemd != nil {
		req.Env = append(req.Env, systemd.Env()...)
		if systemd.RemembersPidfds() && !c.Spec.FullSandbox {
			withoutPidfds(cfg.Seccomp)
		}
		cfg.MaskPaths = nil // see setUpGuest
		cfg.Mounts = append(cfg.Mounts, &configs.Mount{Device: "tmpfs", Source: "tmpfs", Destination: "/run", Flags: unix.MS_NOSUID | unix.MS_NODEV, Data: "mode=755"})
	}
	return req
}

// setUpGuest completes a container whose init waits to be executed. cgroup is its v2 cgroup, empty on a host that mounts only v1.
func (r *Runtime) setUpGuest(ctx context.Context, c cluster.Container, systemd *guest.Systemd, pid int, cgroup string) error {
	dev := r.deviceDir(c.CTID)
	if err := guest.NewBootID(pid, dev+"/dev"); err != nil {
		return err
	}
	if c.Spec.FullSandbox {
		if err := markFullSandbox.set(dev); err != nil {
			return err
		}
	}
	if systemd == nil {
		return r.attachConsole(ctx, c.CTID)
	}
	// libcontainer would mask directories with a tmpfs of its own, which CRIU would have to archive.
	binds := append(maskBinds(dev, maskedPaths()), guest.Bind{Source: dev, Target: guest.DeviceAnchor, ReadOnly: true})
	if cgroup != "" {
		if err := cgtree.Delegate(cgroup, int(c.IDBase)); err != nil {
			return err
		}
		if err := makeInitScope(cgroup, int(c.IDBase)); err != nil {
			return err
		}
		binds = append(binds, guest.Bind{Source: cgroup, Target: guest.CgroupMount})
	}
	if err := systemd.Setup(pid, int(c.IDBase), binds); err != nil {
		return err
	}
	if err := markSystemd.set(dev); err != nil {
		return err
	}
	return r.attachTerminal(ctx, c, pid, nil)
}

// maskBinds cover files with /dev/null and directories with an empty one.
func maskBinds(dev string, paths []string) []guest.Bind {
	binds := make([]guest.Bind, len(paths))
	for i, p := range paths {
		binds[i] = guest.Bind{Source: dev + "/dev/null", Target: p}
		if isDir(p) {
			binds[i] = guest.Bind{Source: dev + "/mask", Target: p, ReadOnly: true}
		}
	}
	return binds
}

// plainMounts are the external mounts of a container that was not started for systemd. Masks that only another host needs are among them.
func plainMounts(dev string) []ExternalMount {
	ext := []ExternalMount{{"vz-dev", "/dev", dev + "/dev"}, {"vz-shm", "/dev/shm", dev + "/shm"}}
	for _, b := range maskBinds(dev, maskable) {
		ext = append(ext, ExternalMount{"vz-mask-" + b.Target, b.Target, b.Source})
	}
	return ext
}

func systemdMounts(dev, cgroup string) []ExternalMount {
	return []ExternalMount{{"vz-devices", guest.DeviceAnchor, dev}, {"vz-cgroup", guest.CgroupMount, cgroup}}
}

// externalMounts lists what a dump of a running container declares external to CRIU.
func (r *Runtime) externalMounts(ctid string) []ExternalMount {
	dev := r.deviceDir(ctid)
	if markSystemd.isSet(dev) {
		return append(systemdMounts(dev, ""), r.procFileMounts(ctid)...)
	}
	return append(plainMounts(dev), r.procFileMounts(ctid)...)
}

// restorableMounts lists the external mounts that images may name. CRIU gets them before there are images.
func restorableMounts(dev, cgroup string) []ExternalMount {
	return slices.DeleteFunc(append(plainMounts(dev), systemdMounts(dev, cgroup)...), func(e ExternalMount) bool { return e.Source == "" })
}
