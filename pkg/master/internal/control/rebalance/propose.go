package rebalance

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Propose makes a plan on request. It is about everything that the scheduler weighs, and neither cooldown nor budget bind it. A limit
// that is 0 takes its default. Cause and state are the caller's to set.
func (ctl *Controller) Propose(ctx context.Context, st *store.State, maxMoves int, minGain float64) cluster.Plan {
	now := time.Now().UTC()
	v := ctl.View(st, Settings(st), placement.P95, now)
	prof := balance.Profile(v.Settings)
	if minGain > 0 {
		prof.MinGain = minGain
	}
	var screening Screening
	whyNot := ""
	moves := ctl.Screened(ctx, st, &screening, v, func(v balance.View) *scheduler.Plan {
		first := ctl.restoring(ctx, v, nil, cmp.Or(maxMoves, maxSteps))
		if len(first) > 0 && len(first) == maxMoves {
			return replay(v, first)
		}
		p := ctl.sparing(ctx, v, first, func(v balance.View) *scheduler.Plan {
			o := scheduler.Options{Seed: v.Seed, MaxMoves: max(maxMoves-len(first), 0), Stop: v.Stop, Cost: balance.Cost(v.History)}
			p := scheduler.Balance(scheduler.NewModelFor(v.Snapshot, prof), o)
			if whyNot = ""; len(p.Moves)+len(first) == 0 {
				whyNot = balance.WhyNoMoves(v.Snapshot, prof, o)
			}
			return p
		})
		if room := replay(v, first); room != nil {
			p.Before, p.Moves = room.Before, slices.Concat(room.Moves, p.Moves)
		}
		return p
	})
	plan := Record(moves, now)
	plan.Reason, plan.Diagnostic = diag.About(cluster.CodeNoGain, cluster.Ref{}, whyNot).Parts()
	screening.Warn(&plan, moves)
	markOneWay(st, &plan)
	plan.Nodes = Effect(st, v.Snapshot, plan.Steps)
	return plan
}

// Store stores a plan of [Controller.Propose] and returns its ID, which is empty if it has no steps. It refuses while another one runs.
func (*Controller) Store(tx *store.Tx, plan cluster.Plan, now time.Time) (id string, err error) {
	for p := range tx.Plans().All() {
		if p.State == cluster.PlanRunning {
			return "", rpcerr.Refuse("plan %s is being carried out; wait for its end or stop it (%s)", p.ID, diag.Do("rebalance stop"))
		}
	}
	if len(plan.Steps) == 0 {
		return "", nil
	}
	Supersede(tx, "an operator created another plan", now)
	plan.ID = strconv.FormatUint(tx.Next(PlanCounter), 10)
	tx.Plans().Put(plan)
	return plan.ID, nil
}
