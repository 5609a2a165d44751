package maintenance

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Balancer makes and stores rebalancing plans, which then run by themselves.
type Balancer interface {
	Propose(ctx context.Context, st *store.State, maxMoves int, minGain float64) cluster.Plan
	Store(tx *store.Tx, plan cluster.Plan, now time.Time) (id string, err error)
}

// maxPlans is how many plans a rolling job makes: a further one takes up what failed, or what the one before had no time to find.
const maxPlans = 3

func serviced(job cluster.Rolling) bool { return len(job.At(cluster.RollingDone)) == len(job.Nodes) }

// rebalancing says which moves a new plan has to wait for, or "".
func rebalancing(st *store.State, job cluster.Rolling) string {
	for p := range st.Plans().Where(func(p *cluster.Plan) bool { return p.State == cluster.PlanRunning }) {
		return "rebalancing: plan " + p.ID + " is being carried out"
	}
	for m := range st.Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed && m.Job == "rolling/"+job.ID }) {
		return "rebalancing: plan " + m.Plan + " is being carried out"
	}
	return ""
}

// proposeEvening returns the next plan of a job that has serviced all its nodes, or nil.
func (ctl *Controller) proposeEvening(st *store.State, job cluster.Rolling) *cluster.Plan {
	if !job.Rebalance || !serviced(job) || rebalancing(st, job) != "" {
		return nil
	}
	plan := ctl.Balance.Propose(ctl.Context, st, 0, 0)
	plan.Cause, plan.State, plan.Rolling = "the end of job rolling/"+job.ID, cluster.PlanRunning, job.ID
	return &plan
}

// evenOut starts the next plan, or ends the job.
func (p rollingPass) evenOut(tx *store.Tx, job *cluster.Rolling) {
	if waitFor(job, rebalancing(tx.State(), *job)); job.Reason != "" || p.even == nil {
		return
	}
	var last cluster.Plan
	if n := len(job.Plans); n > 0 {
		last, _ = tx.Plans().Get(job.Plans[n-1])
	}
	undone := slices.IndexFunc(last.Steps, func(s cluster.PlanStep) bool { return s.State != cluster.StepDone })
	harmed := slices.IndexFunc(last.Steps, func(s cluster.PlanStep) bool { return s.State == cluster.StepDone && s.Error != "" })
	fail := func(why string, d cluster.Diagnostic) {
		markRolling(job, cluster.JobFailed, diag.Read(clip("rebalancing: plan "+last.ID+": "+why), d, cluster.CodePartial))
	}
	switch {
	case harmed >= 0:
		fail("container "+last.Steps[harmed].CTID+": "+last.Steps[harmed].Error, last.Steps[harmed].Diagnostic)
	case len(p.even.Steps) == 0, len(job.Plans) >= maxPlans && undone < 0:
		markRolling(job, cluster.JobDone, diag.About(cluster.CodeLeftOut, cluster.Ref{}, clip(brief(p.even.Warnings))))
	case last.State == cluster.PlanStopped:
		fail(last.Reason, last.Diagnostic)
	case len(job.Plans) >= maxPlans:
		fail("container "+last.Steps[undone].CTID+": "+cmp.Or(last.Steps[undone].Error, "it was not moved"), last.Steps[undone].Diagnostic)
	default:
		id, err := p.ctl.Balance.Store(tx, *p.even, p.now)
		if err != nil {
			waitFor(job, "rebalancing: "+rpcerr.Message(err))
			return
		}
		job.Plans = append(slices.Clone(job.Plans), id)
		waitFor(job, "rebalancing: plan "+id+" is being carried out")
	}
}
