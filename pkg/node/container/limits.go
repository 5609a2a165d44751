package container

import (
	"errors"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// setHostLimits sets the limits that name this host's CPUs and disks. old is the spec that the cgroup has; nothing is written for a
// limit that neither has. The root must be mounted.
func (r *Runtime) setHostLimits(cgroup cgstat.Dirs, c cluster.Container, old cluster.Spec) (err error) {
	s := c.Spec
	if s.CPUMask != "" || old.CPUMask != "" {
		err = cglimit.CPUs(cgroup, s.CPUMask)
	}
	if s.IOPrio != nil || old.IOPrio != nil {
		err = errors.Join(err, cglimit.Priority(cgroup, s.IOPrio))
	}
	if throttled(s) || throttled(old) || s.Layout == cluster.LayoutImage { // v1 counts I/O only on a device that has had a rule
		err = errors.Join(err, r.throttleIO(cgroup, c.CTID, s))
	}
	return err
}

func throttled(s cluster.Spec) bool { return s.IOLimit > 0 || s.IOPSLimit > 0 }

var _ migrate.CacheDropper = (*Runtime)(nil)

// DropsCache implements [migrate.CacheDropper]. Cgroup v1 does not charge writeback to a page's owner.
func (*Runtime) DropsCache(a migrate.Attempt) bool {
	return throttled(a.Container.Spec) && cgroups.IsCgroup2UnifiedMode()
}

func (r *Runtime) throttleIO(cgroup cgstat.Dirs, ctid string, s cluster.Spec) error {
	if s.Storage != "" { // a network file system, as a rule
		return nil
	}
	return cglimit.Throttle(cgroup, cglimit.Numbers(storage.Disks(r.mountPoint(ctid))), s.IOLimit, s.IOPSLimit)
}

// liftIOLimits lets a container finish its I/O: a task that waits for it cannot be frozen.
func (r *Runtime) liftIOLimits(cgroup cgstat.Dirs, c cluster.Container) error {
	if !throttled(c.Spec) || c.Spec.Storage != "" {
		return nil
	}
	return r.throttleIO(cgroup, c.CTID, cluster.Spec{})
}

// restoreIOLimits undoes liftIOLimits. A failure must not keep the container frozen.
func (r *Runtime) restoreIOLimits(cgroup cgstat.Dirs, c cluster.Container) {
	if !throttled(c.Spec) {
		return
	}
	if err := r.throttleIO(cgroup, c.CTID, c.Spec); err != nil {
		r.log.Error("the container runs without its I/O limits; set or a restart applies them again", "ctid", c.CTID, "err", err)
	}
}
