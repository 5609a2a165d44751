// Package migration owns the migration records: it queues moves, and drives each through its phases.
package migration

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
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

// decision is what the queue has decided about one migration in one pass.
type decision struct {
	admitted cluster.Phase // the phase that it may leave, if it is waiting
	obsolete error         // why it is not to start
	retry    time.Time     // when to decide again if nothing changes
	checked  bool          // it gets a health check
}

// advance merges the reports into m and takes every step that is due, so that a vote and the commit that follows from it are one
// transaction.
func (ctl *Controller) advance(m *cluster.Migration, c *cluster.Container, nodes record.Getter[cluster.Node], d decision, seen session.Snapshot, now time.Time) (changed bool, taken []migrate.Change, wake time.Time, err error) {
	own := ctl.ages.own(*m, now, ctl.Timeouts)
	changed = mergeStatus(m, seen.Nodes[m.Source], seen.Nodes[m.Target])
	sourceNode, _ := nodes.Get(m.Source)
	targetNode, _ := nodes.Get(m.Target)
	source, target := seen.Nodes[m.Source].Seen(sourceNode, *m, session.RoleSource), seen.Nodes[m.Target].Seen(targetNode, *m, session.RoleTarget)
	check := healthPass{m, c, sourceNode, targetNode, seen, now}
	for range 8 { // a migration has fewer edges
		view := *m
		if len(taken) == 0 {
			view.Changed, view.Deadline = own.changed, own.deadline
		}
		ended, giveUp := check.merge(view.Changed)
		changed, view.Health = changed || ended, m.Health
		var steps []migrate.Change
		steps, wake = ctl.next(view, source, target, d, now)
		if steps, wake = awaitHealth(view, steps), reconcile.Soonest(wake, giveUp); len(steps) == 0 {
			break
		}
		for _, ch := range steps {
			if err := migrate.Apply(m, c, ch, now); err != nil {
				return changed, taken, now.Add(time.Second), err
			}
			if ch.To == cluster.PhaseAborting && view.Phase == cluster.PhasePending {
				m.Diagnostic = diag.Of(d.obsolete)
			}
			if ch.To == cluster.PhasePrepare && d.checked {
				m.Health.State = cluster.HealthRequested
			}
			remember(c, *m, ch, seen)
			if ch.To == cluster.PhaseCommitted {
				record.Arrive(c, *m)
			}
			if ch.To == cluster.PhaseCommitted && sourceNode.Info.Features.Format >= cluster.Format4 { // the target counts from zero
				c.Counters = seen.Nodes[m.Source].CountersOf(m.CTID).After(c.Counters).History()
			}
		}
		changed, taken = true, append(taken, steps...)
	}
	explainHealth(m)
	return noteReboot(m, source.BootID) || changed, taken, wake, nil
}

// next is [migrate.Next] with the queue applied: a waiting migration has no deadline, and proceeds only when it is admitted.
func (ctl *Controller) next(m cluster.Migration, source, target migrate.Seen, d decision, now time.Time) ([]migrate.Change, time.Time) {
	if m.Waiting() {
		m.Deadline = now.Add(ctl.Timeouts.Of(m))
	}
	m.Deadline = m.Deadline.Add(healthDelay(m))
	ch, wake := migrate.Next(m, source, target, now, ctl.Timeouts)
	switch {
	case ch == nil:
		return nil, wake
	case ch.To == cluster.PhaseAborting && !ch.WouldCommit:
		return abort(m, ch.Reason, ch.Deadline), wake
	case m.Phase == cluster.PhasePending && d.obsolete != nil:
		return abort(m, d.obsolete.Error(), now.Add(ctl.Timeouts.Finish)), wake
	case m.Waiting() && d.admitted != m.Phase:
		return nil, d.retry
	}
	return []migrate.Change{*ch}, wake
}

// nodeCache saves copying a node's record for each of its queued migrations.
type nodeCache struct {
	st    *store.State
	nodes map[string]cluster.Node
}

func (c nodeCache) Get(name string) (n cluster.Node, ok bool) {
	if n, ok = c.nodes[name]; ok {
		return n, true
	}
	if n, ok = c.st.Nodes().Get(name); ok {
		c.nodes[name] = n
	}
	return n, ok
}

// decide runs the queue over the open migrations, as the newest reports show them.
func decide(st *store.State, open []cluster.Migration, nodes nodeCache, seen session.Snapshot, now time.Time) map[string]decision {
	queue := make([]*cluster.Migration, 0, len(open))
	for _, m := range open {
		mergeStatus(&m, seen.Nodes[m.Source], seen.Nodes[m.Target])
		queue = append(queue, &m)
	}
	slices.SortFunc(queue, queueOrder)
	online := func(name string) bool {
		n, _ := nodes.Get(name)
		return n.State == cluster.NodeOnline
	}
	admitted := admit(slices.DeleteFunc(slices.Clone(queue), func(m *cluster.Migration) bool {
		return m.Phase == cluster.PhasePending && m.Job != "" && heldForHealth(st, m, online)
	}), Limits(st.Settings()), online)
	busy := settling(queue, admitted, now)
	out := make(map[string]decision, len(queue))
	for _, m := range queue {
		target, _ := nodes.Get(m.Target)
		d := decision{obsolete: obsolete(st, m, target, seen.Nodes[m.Source]), checked: checked(st, m)}
		if m.Phase == cluster.PhaseCopy {
			d.retry = reconcile.Soonest(busy[m.Source], busy[m.Target])
		}
		if admitted[m.ID] && d.retry.IsZero() {
			d.admitted = m.Phase
		}
		out[m.ID] = d
	}
	return out
}

// Reconcile is the reconciler that writes migrations, and the ownership of the containers that they move.
func (ctl *Controller) Reconcile(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	if ctl.ages == nil {
		ctl.ages = ages{}
	}
	open := slices.Collect(st.Migrations().Where(func(m *cluster.Migration) bool {
		if m.Closed {
			return false
		}
		c, _ := st.Containers().Get(m.CTID)
		return !c.Adopt // its outcome is still being found out
	}))
	nodes := nodeCache{st, map[string]cluster.Node{}}
	decisions := decide(st, open, nodes, seen, now)
	for _, m := range open {
		id := m.ID
		var c *cluster.Container
		if rec, ok := st.Containers().Get(m.CTID); ok {
			c = &rec
		}
		changed, taken, w, err := ctl.advance(&m, c, nodes, decisions[id], seen, now)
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
			return ctl.advanceTx(tx, id, decisions[id], seen, now)
		}})
	}
	maps.DeleteFunc(ctl.ages, func(id string, _ age) bool {
		m, ok := st.Migrations().Get(id)
		return !ok || m.Closed
	})
	return append(steps, lateDowntimes(st, seen)...), wake
}

func (ctl *Controller) advanceTx(tx *store.Tx, id string, d decision, seen session.Snapshot, now time.Time) (func(), error) {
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
	changed, taken, _, err := ctl.advance(&m, c, tx.Nodes(), d, seen, now)
	if err != nil || !changed {
		return nil, err
	}
	if tx.State().FormatInForce() < cluster.Format4 {
		m.Stats.PreCopy = nil
	}
	if tx.State().FormatInForce() < cluster.Format5 {
		m.Stats.NotStarted, m.Stats.Work = false, cluster.FreezeWork{}
		if c != nil {
			c.Uncarried = cluster.Uncarried{}
		}
	}
	if tx.State().FormatInForce() < cluster.Format6 {
		m.Stats.IdentityWarning, m.Stats.Twins, m.Stats.NoTwins, m.Stats.EarlyPause, m.Stats.Work.Twinned = "", 0, "", 0, 0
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
		log.Error("a container lost its running state", "reason", m.Stats.Lost, "bytes", m.Stats.MemoryLost)
	}
	from := was.Phase
	for _, ch := range taken {
		if ch.To != "" {
			log.Info("migration phase", "from", from, "to", ch.To, "reason", ch.Reason)
			from = ch.To
		}
		if ch.Alarm {
			log.Error("migration is stuck", "phase", from, "reason", cmp.Or(ch.Reason, "a node has not cleaned up after a migration"))
		}
		if ch.Close {
			log.Info("migration closed", "phase", from, "frozen", m.Stats.Frozen)
		}
	}
}
