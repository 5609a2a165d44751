package maintenance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// planner chooses modes and targets for the moves of one job, and reserves their capacity in tx.
type planner struct {
	ctl    *Controller
	tx     *placement.Txn
	job    *cluster.Maintenance
	now    time.Time
	survey Survey
	pinned map[string]string   // the only target allowed, by CTID
	tiers  []map[string]string // nodes to avoid, from the strictest wish to none
	// firstFit lists the targets to fill in order. nil: the scheduler chooses by score.
	firstFit []string
}

func (ctl *Controller) newPlanner(tx *placement.Txn, job *cluster.Maintenance, now time.Time) *planner {
	return &planner{ctl: ctl, tx: tx, job: job, now: now, tiers: targetTiers(tx.State(), job.Rolling)}
}

// targetTiers makes a rolling job prefer the nodes that it has finished, then those that it will not touch.
func targetTiers(st *store.State, rolling string) []map[string]string {
	r, ok := st.Rollings().Get(rolling)
	if !ok {
		return []map[string]string{nil}
	}
	unfinished, ahead := map[string]string{}, map[string]string{}
	for n := range st.Nodes().All() {
		unfinished[n.Name] = "not upgraded"
	}
	for _, n := range r.Nodes {
		if n.Stage == cluster.RollingDone {
			delete(unfinished, n.Name)
		} else {
			ahead[n.Name] = "still to be evacuated"
		}
	}
	return []map[string]string{unfinished, ahead, nil}
}

// policy is the fallback in force for c.
func (p *planner) policy(c cluster.Container) cluster.Fallback {
	f := cmp.Or(p.job.Options.Overrides[c.CTID], c.Spec.Fallback, p.job.Options.Fallback)
	if p.job.Kind == cluster.Restoration && (f == "" || f == cluster.FallbackStop) {
		return cluster.FallbackLeave
	}
	return cmp.Or(f, cluster.FallbackRefuse)
}

func arrival(mode string) placement.Arrival {
	if cluster.Live(mode) {
		return placement.Live
	}
	return placement.Cold
}

// target returns the best node for c that is not excluded.
func (p *planner) target(c cluster.Container, mode string, exclude map[string]string) (name string, err error) {
	r := placement.Request{Container: c, Arrival: arrival(mode)}
	candidates := append(slices.Clip(p.firstFit), "")
	if to := p.pinned[c.CTID]; to != "" {
		candidates = []string{to}
	}
	for _, avoid := range p.tiers {
		r.Exclude = map[string]string{}
		maps.Copy(r.Exclude, avoid)
		maps.Copy(r.Exclude, exclude)
		for _, r.Node = range candidates {
			var n cluster.Node
			if n, err = p.tx.Choose(r); err == nil {
				return n.Name, nil
			}
		}
	}
	return "", err
}

// place plans one container: live, or cold if it is stopped, and otherwise as its policy says.
func (p *planner) place(c cluster.Container, exclude map[string]string) cluster.PlannedMove {
	mv := cluster.PlannedMove{CTID: c.CTID, Name: c.Name, From: c.Node, Mode: cluster.ModeAuto, State: cluster.MovePending}
	p.tx.Unplan(c.CTID)
	var why, note string
	switch {
	case c.State == cluster.ContainerDestroying:
		mv.Mode, mv.Reason = "", "it is being destroyed"
		return mv
	case c.State == cluster.ContainerFailed:
		return p.stay(c, mv, "it could not be created; destroy it")
	case c.Want == cluster.WantStopped:
		mv.Mode = cluster.ModeCold
	case c.Failed != 0 && c.Failed == c.RunGen:
		if why = "its start has failed; stop it, and it moves cold"; p.policy(c) != cluster.FallbackStop {
			return p.stay(c, mv, why)
		}
	default:
		why, note = p.survey.blocker(c, p.job.Options.KeepSessions)
	}
	if why == "" {
		err := p.reserve(c, &mv, exclude)
		if err == nil {
			mv.Reason = clip(note)
			return mv
		}
		why = rpcerr.Message(err)
	}
	if !p.fallBack(c, &mv, why) {
		return p.stay(c, mv, why)
	}
	if err := p.reserve(c, &mv, exclude); err != nil && mv.Fallback != cluster.FallbackStop {
		return p.stay(c, mv, rpcerr.Message(err))
	}
	return mv
}

func (p *planner) reserve(c cluster.Container, mv *cluster.PlannedMove, exclude map[string]string) (err error) {
	if mv.To, err = p.target(c, mv.Mode, exclude); err == nil {
		p.tx.Plan(c, mv.To)
	}
	return err
}

// fallBack switches mv to a restart or a stop if its policy allows one. Nothing else in this package does.
func (p *planner) fallBack(c cluster.Container, mv *cluster.PlannedMove, why string) bool {
	switch policy := p.policy(c); {
	case policy == cluster.FallbackRestart && c.Want == cluster.WantRunning:
		mv.Mode, mv.Fallback = cluster.ModeRestart, policy
	case policy == cluster.FallbackStop:
		mv.Mode, mv.Fallback = cluster.ModeCold, policy
	default:
		return false
	}
	mv.Reason = clip(why)
	return true
}

// stay marks a container that cannot move. Unless its policy accepts that, it blocks the plan.
func (p *planner) stay(c cluster.Container, mv cluster.PlannedMove, why string) cluster.PlannedMove {
	mv.To, mv.Mode, mv.Fallback, mv.State, mv.Reason = "", "", "", cluster.MoveBlocked, clip(why)
	if p.policy(c) == cluster.FallbackLeave {
		mv.State = cluster.MoveLeft
	}
	return mv
}

// estimate fills in the expected cost. Bytes are before compression and the reuse of template files.
func (p *planner) estimate(mv *cluster.PlannedMove) {
	c, ok := p.tx.State().Containers().Get(mv.CTID)
	if !ok || mv.To == "" {
		return
	}
	used := cmp.Or(p.ctl.Usage(c), &cluster.Usage{})
	if cluster.Live(mv.Mode) {
		// Until it has load figures, the cost model assumes that the whole limit is in use.
		c.Spec.Resources.MemoryBytes = cmp.Or(used.MemoryBytes, c.Spec.Resources.MemoryBytes)
		predicted := p.ctl.Mover.Estimate(p.tx, c, mv.To, p.now)
		mv.Estimate = cluster.MoveCost{Bytes: predicted.Bytes, Downtime: predicted.Frozen}
	}
	if c.Spec.Storage == "" {
		mv.Estimate.Bytes += used.DiskBytes
	}
}

// finish stores the moves in the job, the largest first so that no long one runs alone at the end, and notes what blocks it.
func (p *planner) finish(moves []cluster.PlannedMove) {
	var blocked []string
	for i := range moves {
		mv := &moves[i]
		p.estimate(mv)
		if limit := p.job.Options.MaxDowntime; limit > 0 && mv.Estimate.Downtime > limit {
			mv.Reason = "may exceed --max-downtime; its agent decides before the freeze"
		}
		if mv.State == cluster.MoveBlocked {
			blocked = append(blocked, label(*mv)+": "+mv.Reason)
		}
	}
	slices.SortStableFunc(moves, func(a, b cluster.PlannedMove) int { return cmp.Compare(b.Estimate.Bytes, a.Estimate.Bytes) })
	p.job.Moves = append([]cluster.PlannedMove{}, moves...)
	if len(blocked) > 0 {
		p.job.Reason = fmt.Sprintf("%d of %d containers cannot move: %s; remove the cause, or choose another --fallback", len(blocked), len(moves), brief(blocked))
	}
	if most := perNode(p.tx.State(), p.job) * len(p.job.Nodes); p.job.Options.Parallel > most {
		p.job.Warnings = append(p.job.Warnings, fmt.Sprintf("the cluster's migration limits allow only %d moves at a time", most))
	}
}
