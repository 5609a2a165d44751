package maintenance

import (
	"cmp"
	"context"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// rollingPlanTime bounds [Controller.PlanRolling], whose caller waits.
const rollingPlanTime = 5 * time.Minute

// PlanRolling plans the evacuation of each of a job's nodes, from the cluster as it is now. It refuses a job that would stop at one of them.
// A plan with a reason could not be made, for a cause that the job would wait out.
func (ctl *Controller) PlanRolling(ctx context.Context, st *store.State, o cluster.MaintenanceOptions, nodes []string) (plans []cluster.Maintenance, err error) {
	var stuck []string
	limit := rollingPlanTime
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	rank := map[string]int{}
	for _, node := range nodes {
		rank[node] = 1
	}
	for _, node := range nodes {
		job := cluster.Maintenance{Kind: cluster.Evacuation, State: cluster.JobPlanned, Nodes: []string{node}, Options: o}
		job.Options.NoRetain = true
		if ctx.Err() == nil {
			job, err = ctl.preview(ctx, st, job, rank)
		}
		rank[node] = -1
		switch {
		case ctx.Err() != nil:
			job = cluster.Maintenance{Kind: cluster.Evacuation, State: cluster.JobPlanned, Nodes: []string{node}}
			job.Reason, job.Diagnostic = diag.Say(cluster.CodeDeadline, "it could not be planned within %v", limit.Round(time.Second)).Parts()
		case rpcerr.Retryable(err):
			job.Reason, job.Diagnostic = rpcerr.Reason(err).After("it could not be planned now: ").Parts()
		case err != nil:
			return nil, err
		case undrained(job) != "":
			stuck = append(stuck, job.Summary()+": "+undrained(job))
		}
		plans = append(plans, job)
	}
	if len(stuck) > 0 {
		return plans, rpcerr.Refuse("%s; nothing was changed", brief(stuck))
	}
	return plans, nil
}

func (ctl *Controller) preview(ctx context.Context, st *store.State, req cluster.Maintenance, rank map[string]int) (job cluster.Maintenance, err error) {
	s, err := ctl.Survey(ctx, st, ContainersOn(st, req.Nodes))
	if err != nil {
		return req, err
	}
	s.rank = rank
	plan := func(tx *placement.Txn, now time.Time) (cluster.Maintenance, error) {
		return ctl.PlanEvacuation(tx, req, s, now)
	}
	ctl.Screen(ctx, s, plan)
	err = ctl.Preview(ctx, func(tx *placement.Txn) (err error) {
		job, err = plan(tx, time.Now().UTC())
		return err
	})
	return job, err
}

// undrained says why a plan would not leave its node drained, or "".
func undrained(job cluster.Maintenance) string {
	var left []string
	for _, mv := range job.Moves {
		if mv.State == cluster.MoveLeft && mv.RoomFor == "" {
			left = append(left, label(mv)+" would stay: "+mv.Reason)
		}
	}
	for _, gw := range job.Gateways {
		if gw.State == cluster.MoveLeft {
			left = append(left, "the gateway of network "+gw.Network+" would stay: "+gw.Reason)
		}
	}
	return cmp.Or(job.Reason, brief(left))
}
