package rebalance

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// planTime is how long the search for a plan may take.
	planTime = 2 * time.Second
	// keepPlans is how many finished plans are remembered.
	keepPlans = 50
	// maxSteps is how many steps a stored plan has at most: a record must fit into a transaction.
	maxSteps    = 1000
	PlanCounter = "plan" // the counter of plans
)

// pace says how often and how soon the balance is judged: all of it follows from the time that the load is watched for.
type pace time.Duration

// look is the time between two looks.
func (p pace) look() time.Duration { return time.Duration(p) / 6 }

// first is how long a new leader collects figures before it judges the balance.
func (p pace) first() time.Duration { return time.Duration(p) * 2 / 3 }

// settling is how long nothing is begun after a plan has ended: the figures of before its moves are still in the mean.
func (p pace) settling() time.Duration { return time.Duration(p) * 5 / 3 }

// balancer is what the leader thinks of the balance.
type balancer struct {
	judge     balance.Judge // of the loop alone
	screening Screening     // likewise

	mu      sync.Mutex
	verdict balance.Decision // without its plan
	looked  time.Time
}

func (b *balancer) say(verdict string, now time.Time) {
	b.note(balance.Decision{Verdict: verdict}, now)
}

func (b *balancer) note(d balance.Decision, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.verdict.Verdict != d.Verdict {
		slog.Info("balance", "assessment", d.Verdict)
	}
	d.Plan = nil
	b.verdict, b.looked = d, now
}

func (b *balancer) said() (balance.Decision, time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.verdict, b.looked
}

// Settings is how the cluster balances itself.
func Settings(st *store.State) cluster.Rebalance {
	if s, ok := st.Settings().Get(cluster.SettingRebalance); ok {
		return s.Rebalance
	}
	return cluster.DefaultRebalance
}

// Watch looks at the balance again and again, gives the applier new figures, and makes plans when they are due.
func (ctl *Controller) Watch(ctx context.Context) error {
	measured := ctl.Since
	period := pace(ctl.LoadWindow).look()
	for {
		if err := wait.Sleep(ctx, period); err != nil {
			return err
		}
		now := time.Now()
		ctl.Meter.Forget(now.Add(-2 * time.Minute))
		if now.Sub(measured) >= placement.MeasurePeriod {
			ctl.Measured(ctl.Meter.Snapshot())
			measured = now
		}
		ctl.look(ctx, now)
	}
}

// look judges the balance once.
func (ctl *Controller) look(ctx context.Context, now time.Time) {
	st := ctl.State()
	set, pace := Settings(st), pace(ctl.LoadWindow)
	switch {
	case set.Mode == cluster.RebalanceOff:
		ctl.balance.judge = balance.Judge{}
		ctl.balance.say("rebalancing is off", now)
		return
	case record.Format(st) < cluster.Format2:
		ctl.balance.say("not all masters support plans yet: upgrade them", now)
		return
	case now.Sub(ctl.Since) < pace.first():
		ctl.balance.note(balance.Decision{Verdict: "the leader is new and is collecting load data", Until: ctl.Since.Add(pace.first())}, now)
		return
	}
	for p := range st.Plans().All() {
		if p.State == cluster.PlanRunning {
			ctl.balance.say("plan "+p.ID+" is being carried out", now)
			return
		}
		if p.Auto && p.State == cluster.PlanDone && !allFailed(p) && !cluster.Come(p.Changed.Add(pace.settling()), now, pace.settling()) {
			ctl.balance.judge = balance.Judge{}
			ctl.balance.note(balance.Decision{Verdict: "the load is settling after plan " + p.ID, Until: p.Changed.Add(pace.settling())}, now)
			return
		}
	}
	v := ctl.View(st, set, placement.Mean, now)
	v.Maintenance = openMaintenance(st)
	var d balance.Decision
	judge := ctl.balance.judge
	plan := ctl.Screened(ctx, st, &ctl.balance.screening, v, func(v balance.View) *scheduler.Plan {
		ctl.balance.judge = judge // planning again is not another look
		d = ctl.balance.judge.Look(v)
		return d.Plan
	})
	ctl.balance.note(d, now)
	if plan == nil || len(plan.Moves) == 0 {
		ctl.withdraw(ctx, st, now)
		return
	}
	p := Record(plan, now)
	ctl.balance.screening.Warn(&p, plan)
	markOneWay(st, &p)
	p.Nodes = Effect(st, v.Snapshot, p.Steps)
	p.Auto, p.Cause, p.State = true, d.Cause, cluster.PlanAdvised
	if set.Mode == cluster.RebalanceAuto {
		p.State = cluster.PlanRunning
	}
	if known := advised(st); known != nil && set.Mode == cluster.RebalanceAdvise && sameSteps(*known, p) {
		return
	}
	if err := ctl.Commit(ctx, reconcile.Step{What: "rebalancing plan", Do: func(tx *store.Tx) (func(), error) {
		p.ID = strconv.FormatUint(tx.Next(PlanCounter), 10)
		Supersede(tx, "replaced by a newer plan", now)
		tx.Plans().Put(p)
		return func() {
			slog.Info("rebalancing plan", "plan", p.ID, "state", p.State, "cause", p.Cause, "steps", len(p.Steps), "before", p.Objective, "after", p.Final)
		}, nil
	}}); err != nil {
		slog.Warn("rebalancing plan not stored", "err", err)
	}
}

// allFailed tells whether every move of a plan was tried in vain. Then no load has to settle, and the history keeps the next plan from repeating them.
func allFailed(p cluster.Plan) bool {
	return !slices.ContainsFunc(p.Steps, func(s cluster.PlanStep) bool { return s.State != cluster.StepFailed })
}

// openMaintenance names a job that is evacuating or restoring nodes; empty if there is none.
func openMaintenance(st *store.State) string {
	for r := range st.Rollings().Where(func(r *cluster.Rolling) bool { return r.State.Open() }) {
		return "rolling/" + r.ID
	}
	for m := range st.Maintenance().Where(func(m *cluster.Maintenance) bool { return m.State.Open() }) {
		return "maintenance/" + m.ID
	}
	return ""
}

// withdraw takes back a recommendation whose cause has passed.
func (ctl *Controller) withdraw(ctx context.Context, st *store.State, now time.Time) {
	if p := advised(st); p == nil || !p.Auto {
		return
	}
	if err := ctl.Commit(ctx, reconcile.Step{What: "rebalancing plan", Do: func(tx *store.Tx) (func(), error) {
		Supersede(tx, "withdrawn: no longer needed", now)
		return nil, nil
	}}); err != nil {
		slog.Warn("recommendation not withdrawn", "err", err)
	}
}

// View is the cluster as the judge sees it.
func (ctl *Controller) View(st *store.State, set cluster.Rebalance, of func(load.Figures) cluster.Load, now time.Time) balance.View {
	figures := ctl.Meter.Snapshot()
	migs := slices.Collect(st.Migrations().Values())
	end := now.Add(planTime)
	return balance.View{Settings: set, Snapshot: ctl.Snapshot(st, figures, of), Figures: figures, History: balance.Remember(migs, set, now),
		Seed: uint64(st.Rev()), Stop: func() bool { return time.Now().After(end) }}
}

// advised returns the recommendation that waits for an operator, nil if there is none.
func advised(st *store.State) *cluster.Plan {
	for p := range st.Plans().All() {
		if p.State == cluster.PlanAdvised {
			return &p
		}
	}
	return nil
}

// Supersede ends the plans that nobody has begun, and forgets the oldest ones.
func Supersede(tx *store.Tx, why string, now time.Time) {
	var closed []cluster.Plan
	for p := range tx.Plans().All() {
		if p.State == cluster.PlanAdvised {
			Finish(&p, cluster.PlanStopped, diag.Say(cluster.CodeSuperseded, "%s", why), now)
			tx.Plans().Put(p)
		} else if !p.State.Open() {
			closed = append(closed, p)
		}
	}
	slices.SortFunc(closed, func(a, b cluster.Plan) int { return b.Changed.Compare(a.Changed) })
	for _, p := range closed[min(len(closed), keepPlans):] {
		tx.Plans().Delete(p.ID)
	}
}

func sameSteps(a, b cluster.Plan) bool {
	return slices.EqualFunc(a.Steps, b.Steps, func(x, y cluster.PlanStep) bool { return x.CTID == y.CTID && x.From == y.From && x.To == y.To })
}

// Record is a scheduler's plan as it is stored and shown.
func Record(p *scheduler.Plan, now time.Time) cluster.Plan {
	out := cluster.Plan{Objective: p.Before.String(), Score: p.Before.Score(), Created: now, Changed: now}
	if len(p.Moves) > maxSteps {
		out.Warn(cluster.CodeLimited, cluster.Ref{}, "only the first "+strconv.Itoa(maxSteps)+" moves are in the plan; repeat the command when they are done")
		p = balance.Cut(p, maxSteps)
	}
	out.Final, out.After = p.After.String(), p.After.Score()
	for _, m := range p.Moves {
		out.Steps = append(out.Steps, cluster.PlanStep{CTID: m.Container, Name: m.Name, From: m.From, To: m.To, Objective: m.After.String(), Score: m.After.Score(),
			Why: m.Why, Predicted: cluster.Prediction{Frozen: m.Cost.Frozen, Duration: m.Cost.Duration, Bytes: m.Cost.Bytes}, State: cluster.StepWaiting})
	}
	for _, s := range p.Stuck {
		out.Warn(cluster.CodeNoRoom, cluster.ContainerRef(s.Container), "container "+s.Container+" can't leave "+s.Node+": "+s.Why)
	}
	return out
}
