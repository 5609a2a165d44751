package sandbox

import (
	"context"
	"os"
	"slices"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// nesting lets a guest run Docker and podman. They need little that other guests lack: runc does without bpf in a user namespace, and the
// masks over /proc and /sys are not locked, so the kernel allows new mounts of both. docs/security.md lists what it widens.
type nesting struct{ base }

func (nesting) configure(b *Box, cfg *configs.Config) {
	if !b.Spec.Nesting || b.Spec.Privileged {
		return
	}
	caps := append(cfg.Capabilities.Bounding, "CAP_MKNOD") // engines give it to every container; a user namespace can make no device with it
	cfg.Capabilities = &configs.Capabilities{Bounding: caps, Effective: caps, Permitted: caps}
	for _, call := range cfg.Seccomp.Syscalls {
		if call.Name == "keyctl" {
			call.ErrnoRet = new(uint(unix.ENOSYS)) // runc then goes on without a keyring
		}
	}
}

// podmanDefaults turns off podman's default limit of processes, with which no container starts where the guest has no pids controller.
const podmanDefaults = "/etc/containers/containers.conf.d/00-vzcluster.conf"

func (nesting) attach(_ context.Context, b *Box) error {
	if !b.Spec.Nesting || b.boots == nil {
		return nil
	}
	line := "r " + podmanDefaults
	if !cgroups.IsCgroup2UnifiedMode() {
		line = "f+ " + podmanDefaults + ` 0644 - - - # Written at each boot: this host gives the container no pids controller.\n[containers]\npids_limit = 0\n`
	}
	return guest.Tmpfiles(b.Init, int(b.IDBase), "vzcluster-nesting", line+"\n")
}

// startedNesting tells by the status of an unprivileged container's init how it was started, whatever the spec says by now.
func startedNesting(status string) bool { return proc.Mask(status, "CapBnd")&(1<<unix.CAP_MKNOD) != 0 }

// StartedWithoutNesting is false also where that is not known, as for a container that does not run.
func (h *Host) StartedWithoutNesting(ctid string) bool {
	_, _, pid, err := h.Running(ctid)
	if err != nil || pid == 0 {
		return false
	}
	status, err := proc.Read(pid, "status")
	return err == nil && !startedNesting(status)
}

func (nesting) blockers(_ *Box, g *carry.Guest) ([]cluster.Blocker, error) {
	all, err := g.Processes()
	if err != nil || len(all) == 0 || g.IDBase() == 0 || !startedNesting(all[0].Status) {
		return nil, err
	}
	b := cluster.Blocker{Code: cluster.BlockerNesting, Remedy: carry.RestartRemedy}
	switch {
	case slices.ContainsFunc(all, func(p *carry.Process) bool { return nested(p, all[0]) }):
		b.Reason = "nested containers run in it"
	case !g.Container.Spec.Nesting: // the target's image check would refuse the capability
		b.Reason = "it was started with --nesting yes, which is now off"
	default:
		return nil, nil
	}
	return []cluster.Blocker{b}, nil
}

// nested tells whether a process has pids of its own, or mounts with a root of their own.
func nested(p, init *carry.Process) bool {
	differs := func(name string) bool {
		own, err := os.Stat(p.Proc(name))
		inits, initErr := os.Stat(init.Proc(name))
		return err == nil && initErr == nil && !os.SameFile(own, inits)
	}
	return differs("ns/pid") || differs("ns/mnt") && differs("root")
}
