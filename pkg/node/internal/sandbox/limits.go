package sandbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// limits are the container's cgroups, and with them its processes.
type limits struct{ base }

func (limits) setUp(_ context.Context, b *Box) error {
	if err := b.Cgroups.Apply(-1); err != nil { // -1: make them, move nobody
		return fmt.Errorf("create cgroups of %s: %w", b.CTID, err)
	}
	// At a start libcontainer sets the limits, once its own helpers are through. A restore gets the CPU quota when its tasks run.
	if b.restored() {
		if err := errors.Join(b.Cgroups.Set(b.config().Cgroups.Resources), cgroup.SetCPUQuota(b.Cgroups, cgroup.Unlimited)); err != nil {
			return fmt.Errorf("set limits of %s: %w", b.CTID, err)
		}
	}
	return cgroup.SetHostLimits(b.Cgroups.GetPaths(), b.Spec, b.disks)
}

func (b *Box) disks() []string {
	if b.standIn != "" {
		return nil
	}
	return storage.DisksOf(b.Volumes)
}

// SetLimits changes a running container's limits of CPU time, memory and processes: all of them, or none.
func (b *Box) SetLimits() error {
	r := b.host
	lc, err := libcontainer.Load(r.StateRoot(), b.CTID)
	if err != nil {
		return err
	}
	cfg := lc.Config()
	cg := *cfg.Cgroups
	cg.Resources, cfg.Cgroups = b.config().Cgroups.Resources, &cg
	if err := cgroup.ReclaimTo(r.cgroups.TaskPath(b.Container), cg.Resources.Memory); err != nil {
		return err
	}
	return lc.Set(cfg)
}

// update sets the limits that name CPUs and disks, also those of new volumes. For the others see [Box.SetLimits].
func (limits) update(_ context.Context, b *Box, _ cluster.Container) error {
	return cgroup.SetHostLimits(b.Cgroups.GetPaths(), b.Spec, b.disks)
}

// blockers finds a lower memory limit that was refused. A restore is under that limit, and what fits now may not fit at the freeze.
func (limits) blockers(b *Box, _ *carry.Guest) ([]cluster.Blocker, error) {
	if ok, err := cgroup.MemoryLimitInForce(b.Cgroups, b.Spec); ok || err != nil {
		return nil, err
	}
	return []cluster.Blocker{{Code: "memory", Reason: "the last change of its --ram or --swap is not in force, and it may not fit that limit",
		Remedy: "raise the limit, free memory in it and set the limit again, or " + carry.RestartRemedy}}, nil
}

func (r limits) tearDown(ctid string) error {
	ended := r.Ending(ctid)
	err := r.cgroups.Destroy(ctid)
	if err == nil {
		ended()
	}
	return err
}

// LimitIO sets the container's I/O limits, or lifts them so that it can finish its I/O: a task that waits for that cannot be frozen.
func (b *Box) LimitIO(on bool) error {
	if !cgroup.Throttled(b.Spec) {
		return nil
	}
	var s cluster.Spec
	if on {
		s.IOLimit, s.IOPSLimit = b.Spec.IOLimit, b.Spec.IOPSLimit
	}
	return cgroup.SetIOLimits(b.Cgroups.GetPaths(), s, b.disks)
}
