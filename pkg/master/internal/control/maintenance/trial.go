package maintenance

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// TryMoves runs a plan with try in the place of each migration. After a refusal it goes on as the job would, with other targets and
// the fallback. It warns of the moves that would end otherwise than planned, and refuses if one would fail.
func (ctl *Controller) TryMoves(ctx context.Context, plan cluster.Maintenance, try func(cluster.Migration) error) (warnings []string, err error) {
	job := plan.Clone()
	for {
		var g errgroup.Group
		g.SetLimit(checksAtOnce)
		for i := range job.Moves {
			if mv := &job.Moves[i]; mv.State == cluster.MovePending && mv.To != "" {
				g.Go(func() error {
					err := try(cluster.Migration{CTID: mv.CTID, Source: mv.From, Target: mv.To, Mode: mv.Mode})
					if mv.State = cluster.MoveDone; err != nil {
						mark(mv, cluster.MoveRunning, rpcerr.Reason(err))
					}
					return err
				})
			}
		}
		if err := g.Wait(); err == nil {
			break
		} else if job.Kind != cluster.Evacuation && job.Kind != cluster.Restoration { // others try once
			return nil, err
		}
		if job, err = ctl.afterRefusals(ctx, job); err != nil {
			return nil, err
		}
	}
	var detours []string
	for _, mv := range job.Moves {
		switch {
		case len(mv.Tried) == 0:
		case mv.State != cluster.MoveDone:
			return nil, rpcerr.Refuse("%s", mv.Reason)
		default:
			detours = append(detours, fmt.Sprintf("%s; it would go to %s (%s)", mv.Reason, mv.To, mv.Mode))
		}
	}
	if len(detours) > 0 {
		warnings = []string{brief(detours)}
	}
	return warnings, nil
}

// afterRefusals returns a job as it is before the next attempts, if all its running moves fail.
func (ctl *Controller) afterRefusals(ctx context.Context, was cluster.Maintenance) (job cluster.Maintenance, err error) {
	err = ctl.Preview(ctx, func(tx *placement.Txn) error {
		job = was.Clone()
		r := &run{planner: ctl.newPlanner(tx, &job, time.Now()), st: tx.State()}
		for _, name := range job.Nodes {
			if n, ok := r.st.Nodes().Get(name); ok {
				n.Cordoned = true
				tx.AssumeNode(n)
			}
		}
		for _, mv := range job.Moves {
			if c, ok := r.st.Containers().Get(mv.CTID); ok && mv.To != "" {
				tx.Plan(c, mv.To)
			}
		}
		for i := range job.Moves {
			mv := &job.Moves[i]
			if mv.State != cluster.MoveRunning {
				continue
			}
			c, _ := r.st.Containers().Get(mv.CTID)
			if r.retry(mv, c, cluster.Migration{Target: mv.To, Mode: mv.Mode, Reason: mv.Reason}); job.Kind == cluster.Evacuation {
				tx.Unplan(c.CTID)
				if to, err := r.nextTarget(mv, c, mv.Mode); err == nil {
					mv.To = to
				}
				tx.Plan(c, mv.To)
			}
		}
		return nil
	})
	return job, err
}
