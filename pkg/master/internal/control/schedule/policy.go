package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// A policy is copied into the record of each container that follows it. All else reads only those records.

// policyOf returns the policy for the containers of a pool: its own, or that of all containers.
func policyOf(policies record.Getter[cluster.BackupPolicy], pool string) (cluster.BackupPolicy, bool) {
	if p, ok := policies.Get(cluster.BackupPolicy{Pool: pool}.ID()); ok {
		return p, true
	}
	return policies.Get(cluster.BackupPolicy{}.ID())
}

// Inherited returns the schedule that c is to have under the policies, and whether it has another.
func Inherited(policies record.Getter[cluster.BackupPolicy], c *cluster.Container, now time.Time) (b cluster.BackupSchedule, changed bool) {
	if b = c.Backups; b.Own() {
		return b, false
	}
	p, ok := policyOf(policies, c.Spec.Rules.Pool)
	if !ok || c.State == cluster.ContainerFailed {
		if b.Policy == "" || b.Set.IsZero() {
			return cluster.BackupSchedule{}, b.Policy != ""
		}
		return cluster.BackupSchedule{Set: after(b.Set, now)}, true // or its backups would seem to be of a forgotten schedule
	}
	if c.ScheduleUnknown { // its own may have kept more
		p.Keep, p.Set = cluster.Retention{}, time.Time{}
	}
	if b.Repository != p.Repository {
		b = cluster.BackupSchedule{Repository: p.Repository}
	}
	if b.Schedule != p.Schedule {
		b.Next, _ = Next(p.Schedule, now) // begin deals with one that cannot be read
	}
	if !slices.Equal(b.Exclude.List(), p.Exclude.List()) {
		b.Exclude = p.Exclude
	}
	switch b.Set = c.Backups.Set; {
	case p.Set.After(b.Set):
		b.Set = after(p.Set, now)
	case !b.Set.IsZero() && (b.Policy != p.ID() || b.Keep != p.Keep):
		b.Set = after(b.Set, now)
	}
	b.Policy, b.Schedule, b.Keep = p.ID(), p.Schedule, p.Keep
	return b, b != c.Backups
}

func inheritances(st *store.State, now time.Time) (steps []reconcile.Step) {
	var policies record.Getter[cluster.BackupPolicy] = st.BackupPolicies()
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		_, changed := Inherited(policies, c, now)
		return changed
	}) {
		ctid := c.CTID
		steps = append(steps, reconcile.Step{What: "backup schedule of container " + ctid, Do: func(tx *store.Tx) (func(), error) {
			c, ok := tx.Containers().Get(ctid)
			if b, changed := Inherited(tx.BackupPolicies(), &c, now); ok && changed {
				c.Backups = b
				tx.Containers().Put(c)
			}
			return nil, nil
		}})
	}
	return steps
}

// Restored returns the schedule of a container that is made from a backup, whose original had was. A policy's schedule becomes the
// container's own where no policy covers it.
func Restored(policies record.Getter[cluster.BackupPolicy], spec cluster.Spec, was cluster.BackupSchedule, now time.Time) cluster.BackupSchedule {
	inherited, covered := Inherited(policies, &cluster.Container{Spec: spec}, now)
	next, err := Next(was.Schedule, now)
	if covered && !was.Own() || cmp.Or(err, cluster.ValidateRepository(was.Repository)) != nil {
		return inherited
	}
	was.Policy, was.Next = "", next
	return was
}
