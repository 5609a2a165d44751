package rebalance

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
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

	hopeless int // likewise: so many nodes were short of memory when no move was found for them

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
	for tick := 1; ; tick++ {
		if err := wait.Sleep(ctx, period/memoryLooks); err != nil {
			return err
		}
		now := time.Now()
		if tick%memoryLooks != 0 {
			ctl.glance(ctx, now)
			continue
		}
		ctl.Meter.Forget(now.Add(-2 * time.Minute))
		if now.Sub(measured) >= placement.MeasurePeriod {
			ctl.Measured(ctl.Meter.Snapshot())
			measured = now
		}
		ctl.look(ctx, now)
	}
}

// glance looks only at the memory, between two looks.
func (ctl *Controller) glance(ctx context.Context, now time.Time) {
	st := ctl.State()
	if set := Settings(st); set.Mode == cluster.RebalanceAuto && record.Format(st) >= cluster.Format2 {
		if short := ctl.short(st); urgency(short) > ctl.balance.hopeless {
			ctl.lookAtMemory(ctx, st, set, short, now)
		}
	}
}

// urgency counts a critical node twice.
func urgency(short map[string]placement.Memory) (n int) {
	for _, m := range short {
		if n++; m.Share() >= cluster.MemoryCritical {
			n++
		}
	}
	return n
}

// lookAtMemory tells whether a plan takes care of the nodes that are short of it. An automatic one for another cause gives way.
func (ctl *Controller) lookAtMemory(ctx context.Context, st *store.State, set cluster.Rebalance, short map[string]placement.Memory, now time.Time) bool {
	if ctl.balance.hopeless = 0; len(short) == 0 {
		return false
	}
	for p := range st.Plans().Where(func(p *cluster.Plan) bool { return p.State == cluster.PlanRunning }) {
		if !p.Auto || slices.ContainsFunc(p.Steps, func(s cluster.PlanStep) bool {
			_, hot := short[s.From]
			return hot && (s.State == cluster.StepWaiting || s.State == cluster.StepMoving)
		}) {
			return false
		}
	}
	v := ctl.View(st, set, placement.Mean, now)
	plan := ctl.Screened(ctx, st, &ctl.balance.screening, v, func(v balance.View) *scheduler.Plan { return relieve(st, v, short, now) })
	if plan == nil || len(plan.Moves) == 0 {
		ctl.balance.hopeless = urgency(short)
		return false
	}
	ctl.balance.judge = balance.Judge{}
	ctl.balance.say(shortage(short), now)
	ctl.adopt(ctx, st, v, plan, shortage(short), now)
	return true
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
	}
	short := ctl.short(st)
	if ctl.lookAtMemory(ctx, st, set, short, now) {
		return
	}
	note := func(d balance.Decision) {
		if ctl.balance.hopeless > 0 {
			d.Verdict = shortage(short) + ", and no move that is allowed now would help; besides: " + strings.TrimPrefix(d.Verdict, "in balance; ")
		}
		ctl.balance.note(d, now)
	}
	if now.Sub(ctl.Since) < pace.first() {
		note(balance.Decision{Verdict: "the leader is new and is collecting load data", Until: ctl.Since.Add(pace.first())})
		return
	}
	for p := range st.Plans().All() {
		if p.State == cluster.PlanRunning {
			ctl.balance.say("plan "+p.ID+" is being carried out", now)
			return
		}
		if p.Auto && p.State == cluster.PlanDone && !allFailed(p) && !cluster.Come(p.Changed.Add(pace.settling()), now, pace.settling()) {
			ctl.balance.judge = balance.Judge{}
			note(balance.Decision{Verdict: "the load is settling after plan " + p.ID, Until: p.Changed.Add(pace.settling())})
			return
		}
	}
	v := ctl.View(st, set, placement.Mean, now)
	v.Maintenance = openMaintenance(st)
	var d balance.Decision
	judge := ctl.balance.judge
	plan := ctl.Screened(ctx, st, &ctl.balance.screening, v, func(v balance.View) *scheduler.Plan {
		p := ctl.sparing(ctx, v, nil, func(v balance.View) *scheduler.Plan {
			ctl.balance.judge = judge // planning again is not another look
			d = ctl.balance.judge.Look(v)
			return d.Plan
		})
		if (p == nil || len(p.Moves) == 0) && v.Maintenance == "" {
			if p = replay(v, ctl.restoring(ctx, v, v.History.Fixed, set.Budget-v.History.Moved)); p != nil {
				const cause = "failovers would have to wait for other containers to move"
				d = balance.Decision{Verdict: cause, Cause: cause}
			}
		}
		return p
	})
	note(d)
	if plan == nil || len(plan.Moves) == 0 {
		ctl.withdraw(ctx, st, now)
		return
	}
	ctl.adopt(ctx, st, v, plan, d.Cause, now)
}

// adopt stores a plan of the cluster's own, to run or as advice.
func (ctl *Controller) adopt(ctx context.Context, st *store.State, v balance.View, plan *scheduler.Plan, cause string, now time.Time) {
	p, set := Record(plan, now), v.Settings
	ctl.balance.screening.Warn(&p, plan)
	markOneWay(st, &p)
	p.Nodes = Effect(st, v.Snapshot, p.Steps)
	p.Auto, p.Cause, p.State = true, cause, cluster.PlanAdvised
	if set.Mode == cluster.RebalanceAuto {
		p.State = cluster.PlanRunning
	}
	if known := advised(st); known != nil && set.Mode == cluster.RebalanceAdvise && sameSteps(*known, p) {
		return
	}
	if err := ctl.Commit(ctx, reconcile.Step{What: "rebalancing plan", Do: func(tx *store.Tx) (func(), error) {
		p.ID = strconv.FormatUint(tx.Next(PlanCounter), 10)
		for other := range tx.Plans().All() {
			if other.State == cluster.PlanRunning && (!other.Auto || p.State != cluster.PlanRunning) {
				return nil, nil // it has begun meanwhile, or was approved
			} else if other.State == cluster.PlanRunning {
				Finish(&other, cluster.PlanStopped, diag.Say(cluster.CodeSuperseded, "a node is short of memory"), now)
				tx.Plans().Put(other)
			}
		}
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
	end := now.Add(planTime)
	return balance.View{Settings: set, Snapshot: ctl.Snapshot(st, figures, of), Figures: figures, History: migration.History(st, set, now),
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
