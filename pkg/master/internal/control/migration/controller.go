// Package migration owns the migration records: it queues moves, and drives each through its phases.
package migration

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Controller advances the open migrations.
type Controller struct {
	Context  context.Context // of the term
	Term     uint64
	Timeouts migrate.Timeouts
	Closed   func(cluster.Migration) // may be nil

	ages ages
}

// advance is the migrations reconciler for one record: takes over the reports and then all steps that are due, so that a vote and the commit
// that follows from it are one transaction. It returns the steps taken.
func (ctl *Controller) advance(m *cluster.Migration, c *cluster.Container, nodes record.Getter[cluster.Node], seen session.Snapshot, now time.Time) (changed bool, taken []migrate.Change, wake time.Time, err error) {
	sourceReport, targetReport := seen.Nodes[m.Source], seen.Nodes[m.Target]
	limits := ctl.Timeouts
	own := ctl.ages.own(*m, now, limits)
	changed = mergeStatus(m, sourceReport, targetReport)
	source, _ := nodes.Get(m.Source)
	target, _ := nodes.Get(m.Target)
	for range 8 { // a migration has fewer edges
		var ch *migrate.Change
		view := *m
		if len(taken) == 0 {
			view.Changed, view.Deadline = own.changed, own.deadline
		}
		ch, wake = migrate.Next(view, sourceReport.Seen(source, *m, session.RoleSource), targetReport.Seen(target, *m, session.RoleTarget), now, limits)
		if ch == nil {
			break
		}
		if err := migrate.Apply(m, c, *ch, now); err != nil {
			return changed, taken, now.Add(time.Second), err
		}
		changed, taken = true, append(taken, *ch)
	}
	return changed, taken, wake, nil
}

// Reconcile is the reconciler that writes migrations, and the ownership of the containers that they move.
func (ctl *Controller) Reconcile(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	if ctl.ages == nil {
		ctl.ages = ages{}
	}
	for m := range st.Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed }) {
		id := m.ID
		var c *cluster.Container
		if rec, ok := st.Containers().Get(m.CTID); ok {
			c = &rec
		}
		if c != nil && c.Adopt {
			continue // its outcome is to be found out
		}
		changed, taken, w, err := ctl.advance(&m, c, st.Nodes(), seen, now)
		wake = reconcile.Soonest(wake, w)
		if err == nil && !changed {
			ctl.ages.noNews(id)
			continue
		}
		if err == nil && len(taken) == 0 {
			if due := ctl.ages.storeNews(id, now); now.Before(due) {
				wake = reconcile.Soonest(wake, due)
				continue
			}
		}
		steps = append(steps, reconcile.Step{What: "migration " + id, Do: func(tx *store.Tx) (func(), error) {
			return ctl.advanceTx(tx, id, seen, now)
		}})
	}
	maps.DeleteFunc(ctl.ages, func(id string, _ age) bool {
		m, ok := st.Migrations().Get(id)
		return !ok || m.Closed
	})
	return steps, wake
}

func (ctl *Controller) advanceTx(tx *store.Tx, id string, seen session.Snapshot, now time.Time) (func(), error) {
	m, ok := tx.Migrations().Get(id)
	if !ok || m.Closed {
		return nil, nil
	}
	was := m
	var c *cluster.Container
	if rec, ok := tx.Containers().Get(m.CTID); ok {
		c = &rec
	}
	if c != nil && c.Adopt {
		return nil, nil
	}
	changed, taken, _, err := ctl.advance(&m, c, tx.Nodes(), seen, now)
	if err != nil || !changed {
		return nil, err
	}
	tx.Migrations().Put(m)
	if c != nil {
		tx.Containers().Put(*c)
	}
	ctx, point := failpoint.About(ctl.Context, m.CTID), failpoint.Phase(was.Phase, m.Phase)
	if err := failpoint.Before(ctx, point); err != nil {
		return nil, err
	}
	return func() {
		logMigration(ctl.Term, was, m, taken)
		if tell := ctl.Closed; m.Closed && tell != nil {
			tell(m)
		}
		_ = failpoint.After(ctx, point) // stored is stored
	}, nil
}

// logMigration says what was stored. model/trace reads these lines.
func logMigration(term uint64, was, m cluster.Migration, taken []migrate.Change) {
	log := slog.With("migration", m.ID, "ctid", m.CTID, "source", m.Source, "target", m.Target, "epoch", m.Epoch, "term", term)
	if was.From.Step != m.From.Step || was.To.Step != m.To.Step {
		log.Info("migration steps", "source_step", m.From.Step, "target_step", m.To.Step)
	}
	if m.Stats.Lost != was.Stats.Lost {
		log.Error("a container could not go on as it was", "reason", m.Stats.Lost, "bytes", m.Stats.MemoryLost)
	}
	from := was.Phase
	for _, ch := range taken {
		if ch.To != "" {
			log.Info("migration phase", "from", from, "to", ch.To, "reason", ch.Reason)
			from = ch.To
		}
		if ch.Alarm {
			log.Error("migration needs a look", "phase", from, "reason", cmp.Or(ch.Reason, "a side does not clean up"))
		}
		if ch.Close {
			log.Info("migration closed", "phase", from, "frozen", m.Stats.Frozen)
		}
	}
}
