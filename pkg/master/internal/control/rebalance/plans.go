package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/worklist"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// perNode is how many migrations of plans a node takes part in at a time, on either side.
	perNode = 2
	// maxInARow is how many migrations may fail one after the other before a plan is stopped.
	maxInARow = 2
	// fitRetry is how long to wait before a step is tried again that has no room yet.
	fitRetry = 5 * time.Second
)

// Execute makes the moves of running plans: each is an ordinary migration, begun in the same transaction that notes it in the plan. So
// a plan goes on where it stood when another master takes over, and stopping it means that nothing new is begun.
func (ctl *Controller) Execute(ctx context.Context) error {
	for {
		changed := ctl.Changed()
		now := time.Now()
		var wake time.Time
		for p := range ctl.State().Plans().All() {
			if !p.State.Open() && !inFlight(p) || p.State == cluster.PlanAdvised {
				continue
			}
			w, err := ctl.execute(ctx, p.ID, now)
			if errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrStopped) || ctx.Err() != nil {
				return fmt.Errorf("plan %s: %w", p.ID, err)
			}
			if err != nil {
				slog.Warn("plan cannot advance; retrying", "plan", p.ID, "err", err)
				w = now.Add(reconcile.RetryPause)
			}
			wake = reconcile.Soonest(wake, w)
		}
		if err := reconcile.Await(ctx, changed, wake, now); err != nil {
			return err
		}
	}
}

func inFlight(p cluster.Plan) bool {
	return slices.ContainsFunc(p.Steps, func(s cluster.PlanStep) bool { return s.State == cluster.StepMoving })
}

// execute takes over what has become of a plan's migrations and begins the next ones.
func (ctl *Controller) execute(ctx context.Context, id string, now time.Time) (wake time.Time, err error) {
	var was, is cluster.Plan
	err = ctl.Commit(ctx, reconcile.Step{What: "plan " + id, Reserve: func(tx *placement.Txn) (func(), error) {
		wake = time.Time{}
		p, ok := tx.Plans().Get(id)
		if !ok {
			return nil, nil
		}
		was = p
		was.Steps = slices.Clone(p.Steps)
		changed := settle(&p, tx.Migrations())
		stopForHealth(tx.Tx, was, &p, now)
		if job, _ := tx.State().Rollings().Get(p.Rolling); p.Rolling != "" && p.State == cluster.PlanRunning && !job.State.Open() {
			Finish(&p, cluster.PlanStopped, diag.Say(cluster.CodeCancelled, "job rolling/%s has ended", p.Rolling), now)
			changed = true
		}
		if p.State == cluster.PlanRunning {
			begun, again := ctl.begin(tx, &p, now)
			changed, wake = changed || begun, again
			if f := failuresInARow(p); f != "" {
				Finish(&p, cluster.PlanStopped, diag.Say(cluster.CodeMoveFailed, "%d migrations in a row failed, the last one: %s", maxInARow, f), now)
				changed = true
			} else if !slices.ContainsFunc(p.Steps, func(s cluster.PlanStep) bool { return s.State == cluster.StepWaiting || s.State == cluster.StepMoving }) {
				Finish(&p, cluster.PlanDone, diag.Message{}, now)
				changed = true
			}
		}
		is = p
		if !changed {
			return nil, nil
		}
		p.Changed = now
		tx.Plans().Put(p)
		return func() { logPlan(was, is) }, nil
	}})
	return wake, err
}

// settle takes over how the plan's migrations have ended.
func settle(p *cluster.Plan, migrations record.Getter[cluster.Migration]) (changed bool) {
	for i := range p.Steps {
		s := &p.Steps[i]
		if s.State != cluster.StepMoving {
			continue
		}
		m, ok := migrations.Get(s.Migration)
		switch {
		case !ok:
			s.State, changed = cluster.StepFailed, true
			s.Error, s.Diagnostic = diag.Say(cluster.CodeUnknownOutcome, "its migration is not known any more").Parts()
		case m.Checking():
		case m.Phase == cluster.PhaseDone:
			s.State, s.Frozen, s.Bytes, changed = cluster.StepDone, m.Stats.Frozen, m.Stats.Moved(), true
			s.Error, s.Diagnostic = diag.About(cluster.CodeMemoryLost, cluster.ContainerRef(s.CTID), m.Stats.Lost).Parts()
			if note, d := m.HealthNote(); m.Health.State == cluster.HealthFailed {
				s.Error, s.Diagnostic = strings.TrimSuffix("it "+note+"; "+s.Error, "; "), d
			}
		case m.Phase == cluster.PhaseFailed:
			s.State, changed = cluster.StepFailed, true
			s.Error, s.Diagnostic = cmp.Or(record.MigrationReason(m), diag.Say(cluster.CodeMoveFailed, "it was aborted")).Parts()
		}
	}
	return changed
}

// Finish ends a plan. What has begun goes on to its own end; the rest is left.
func Finish(p *cluster.Plan, to cluster.PlanState, why diag.Message, now time.Time) {
	if err := p.Move(to, why.Text); err != nil {
		slog.Error("plan", "err", err)
		return
	}
	p.Diagnostic = why.Diagnostic
	p.Changed = now
	for i := range p.Steps {
		if p.Steps[i].State == cluster.StepWaiting {
			p.Steps[i].State = cluster.StepSkipped
		}
	}
}

// failuresInARow tells why the last migration failed, if as many as a plan stands have failed one after the other.
func failuresInARow(p cluster.Plan) string {
	n, last := 0, ""
	for _, s := range p.Steps {
		switch s.State {
		case cluster.StepFailed:
			n, last = n+1, s.Error
		case cluster.StepDone:
			n = 0
		}
	}
	if n < maxInARow {
		return ""
	}
	return last
}

// begin starts the migrations that may start now, in the order of the plan.
func (ctl *Controller) begin(tx *placement.Txn, p *cluster.Plan, now time.Time) (changed bool, wake time.Time) {
	if awaitsHealth(tx.State(), *p) {
		return false, wake
	}
	states := map[cluster.StepState]worklist.State{cluster.StepWaiting: worklist.Waiting, cluster.StepMoving: worklist.Running}
	list := worklist.List{PerNode: perNode, InOrder: true}
	for _, s := range p.Steps {
		list.Items = append(list.Items, worklist.Item{State: states[s.State], Nodes: []string{s.From, s.To}})
	}
	list.Run(func(t worklist.Turn) (worklist.State, bool) {
		s := &p.Steps[t.Index]
		switch id, err := ctl.beginStep(tx, p, *s, now); {
		case err == nil: // the next one sees this one's reservation, in a transaction of its own
			s.State, s.Migration, changed, wake = cluster.StepMoving, id, true, now
		case rpcerr.Retryable(err) && t.Running > 0: // what is under way may make room
			wake = now.Add(fitRetry)
		default:
			s.State, changed = cluster.StepSkipped, true
			s.Error, s.Diagnostic = rpcerr.Reason(err).Parts()
		}
		return states[s.State], wake.IsZero()
	})
	return changed, wake
}

// beginStep checks that a step still holds, and opens its migration.
func (ctl *Controller) beginStep(tx *placement.Txn, p *cluster.Plan, s cluster.PlanStep, now time.Time) (id string, err error) {
	c, ok := tx.Containers().Get(s.CTID)
	switch {
	case !ok:
		return "", errors.New("the container is gone")
	case c.Node != s.From:
		return "", fmt.Errorf("it is on %s now", c.Node)
	case c.Spec.NoRebalance:
		return "", errors.New("it has --rebalance no now")
	}
	r := request(tx.State(), p, s)
	r.KeepGoal = r.KeepGoal && !ctl.critical(tx.State(), s.From) // a long pause does less harm than a kill
	if _, err := ctl.Mover.Check(tx, c, r, now); err != nil {
		return "", err
	}
	if tx.Worsens(c, s.To) {
		return "", errors.New("the cluster has changed: the move would now make the balance worse")
	}
	m, err := ctl.Mover.Enqueue(tx, c, r, now)
	return m.ID, err
}

// request is the migration of a step. Advice that an operator has approved may exceed the downtime goal, like any ordered move.
func request(st *store.State, p *cluster.Plan, s cluster.PlanStep) migration.Request {
	set := Settings(st)
	r := migration.Request{Target: s.To, Plan: p.ID, Priority: cluster.PriorityRebalance, Job: "plan/" + p.ID,
		Throttle: !set.NoThrottle && st.FormatInForce() >= cluster.Format5, KeepGoal: p.Auto && set.Mode == cluster.RebalanceAuto}
	if r.KeepGoal {
		r.Downtime = set.Downtime
	}
	if p.Rolling != "" {
		job, _ := st.Rollings().Get(p.Rolling)
		r.Job, r.Throttle = "rolling/"+p.Rolling, job.Options.Throttle
	}
	return r
}

func logPlan(was, is cluster.Plan) {
	log := slog.With("plan", is.ID)
	for i, s := range is.Steps {
		if i < len(was.Steps) && was.Steps[i].State != s.State {
			log.Info("plan step", "step", i+1, "ctid", s.CTID, "from", s.From, "to", s.To, "state", s.State, "migration", s.Migration, "error", s.Error,
				"predicted", s.Predicted.Frozen, "frozen", s.Frozen)
		}
	}
	if was.State != is.State {
		log.Info("plan", "from", was.State, "to", is.State, "reason", is.Reason)
	}
}
