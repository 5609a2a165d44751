package ha

import (
	"cmp"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// searchPause is how long a search that has not placed all is not repeated for the same number of containers: it holds the allocator's lock.
const searchPause = 10 * time.Second

// pass is one look at the containers that are down. They are planned together, and then given to their nodes one by one.
type pass struct {
	*Controller
	down []cluster.Container // by priority
	seen session.Snapshot
	now  time.Time
	plan *placement.Plan
}

// GoalOf says where c could go if its node were dead since its last report. The error says why the masters would not start it on their own.
func GoalOf(st *store.State, c cluster.Container, seen session.Snapshot, now time.Time, l session.Leases) (placement.Goal, error) {
	p, err := unattended(st, c, seen, now, l)
	return placement.Goal{CTID: c.CTID, To: p.To, How: scheduler.Cold, Priority: c.Spec.HAPriority}, err
}

func (p *pass) planned(tx *placement.Txn) *placement.Plan {
	if p.plan != nil {
		return p.plan
	}
	var goals []placement.Goal
	for _, c := range p.down {
		if g, err := GoalOf(tx.State(), c, p.seen, p.now, p.Leases); err == nil {
			goals = append(goals, g)
		}
	}
	starts := tx.Starts(p.now, startingFor)
	l := placement.Leeway{Relax: record.Placement(tx.State()).Relax, Keep: p.Spared(tx.State(), p.now), Starts: func(node string) int { return MaxStarts - starts[node] },
		Search: len(goals) != p.searchedFor || p.now.Sub(p.searched) >= searchPause}
	p.plan = new(tx.PlanLoss(goals, l))
	if l.Search && len(p.plan.Steps) == 0 {
		p.searched, p.searchedFor = p.now, len(goals)
	}
	return p.plan
}

// automatic chooses where, and from what, the masters start c of their own accord, and which rules that breaks.
func (p *pass) automatic(tx *placement.Txn, c cluster.Container) (to cluster.Node, from failover.Promotion, relaxed []cluster.RuleKind, err error) {
	if from, err = unattended(tx.State(), c, p.seen, p.now, p.Leases); err != nil {
		return to, from, nil, err
	}
	plan, full := p.planned(tx), busy(tx, p.now)
	if step, ok := plan.Steps[c.CTID]; ok && cmp.Or(from.To, step.To) == step.To {
		strict := tx.Relax(step.Relaxed)
		to, err = tx.Choose(placement.Request{Container: c, Node: step.To, Exclude: full})
		strict()
		switch {
		case !rpcerr.Refused(err) || full[step.To] != "":
			return to, from, step.Relaxed, err
		case plan.Waits:
			return to, from, nil, rpcerr.RefuseForNow("other containers are making room for it on %s", step.To)
		}
	} else if stuck, ok := plan.Stuck[c.CTID]; ok && len(plan.Steps) > 0 && stuck.Cause != cluster.StuckByNodes {
		return to, from, nil, stuck.Err // what is free now is for the others
	}
	to, err = tx.Choose(placement.Request{Container: c, Node: from.To, Exclude: full})
	return to, from, nil, err
}

// makeRoom is the last step of a pass.
func (p *pass) makeRoom(tx *placement.Txn) (func(), error) {
	if p.plan == nil || tx.Meta().HA.Disarmed {
		return nil, nil
	}
	return p.MakeRoom(tx, p.plan.Room, p.now), nil
}

// busy lists the nodes that take no further start now.
func busy(tx *placement.Txn, now time.Time) map[string]string {
	out := map[string]string{}
	for node, n := range tx.Starts(now, startingFor) {
		if n >= MaxStarts {
			out[node] = "busy with other starts"
		}
	}
	return out
}
