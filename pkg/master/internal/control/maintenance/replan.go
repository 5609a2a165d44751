package maintenance

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// replanPause is how long a job waits before it plans again.
const replanPause = 5 * time.Second

// asPlanned makes the checks of a move see the cluster as its plan did: with the job's relaxed rules, and without the reservations of
// later stages, which count on room that this one may have to make first.
func (r *run) asPlanned(mv *cluster.PlannedMove) (undo func()) {
	later := func(plan func(cluster.Container, string)) {
		for _, other := range r.job.Moves {
			if other.State != cluster.MovePending || other.To == "" || other.Stage <= mv.Stage {
				continue
			}
			if c, ok := r.st.Containers().Get(other.CTID); ok {
				plan(c, other.To)
			}
		}
	}
	later(r.tx.Announce)
	strict := r.tx.Relax(r.job.Options.Relax)
	return func() {
		strict()
		later(r.tx.Plan)
	}
}

// checkPlanned checks the planned target of a move whose own reservation is lifted.
func (r *run) checkPlanned(mv *cluster.PlannedMove, c cluster.Container, mode string) error {
	defer r.asPlanned(mv)()
	_, err := r.tx.Choose(placement.Request{Container: c, Arrival: placement.ArrivalOf(c, mode), Node: mv.To})
	return err
}

// derailed tells whether the target of a pending move has failed, was cordoned or has refused it.
func (r *run) derailed(mv *cluster.PlannedMove) bool {
	if n, _ := r.st.Nodes().Get(mv.To); !schedulable(&n) {
		return true
	}
	if mv.RefusedSince.IsZero() {
		return false
	}
	c, _ := r.st.Containers().Get(mv.CTID)
	r.tx.Unplan(mv.CTID)
	defer r.tx.Plan(c, mv.To)
	return r.checkPlanned(mv, c, mv.Mode) != nil
}

// replan plans the pending moves of an evacuation again if one of them cannot go as planned. It keeps the other targets if it can.
func (r *run) replan() {
	if r.job.Kind != cluster.Evacuation || !cluster.Come(r.ctl.nextReplan[r.job.ID], r.now, replanPause) {
		return
	}
	var kept, free []scheduler.Goal
	due := false
	for i := range r.job.Moves {
		mv := &r.job.Moves[i]
		if mv.State == cluster.MoveRunning && mv.RoomFor != "" {
			return // the room that it makes is not free yet
		}
		if mv.State != cluster.MovePending || mv.To == "" {
			continue
		}
		derailed := r.derailed(mv)
		if due = due || derailed; mv.RoomFor != "" {
			continue
		}
		g := r.goal(mv)
		if free = append(free, g); !derailed {
			g.To = mv.To
		}
		kept = append(kept, g)
	}
	if !due {
		return
	}
	r.ctl.nextReplan[r.job.ID] = r.now.Add(replanPause)
	for _, mv := range r.job.Moves {
		if mv.State == cluster.MovePending {
			r.tx.Unplan(mv.CTID)
		}
	}
	l := r.latitude(len(r.job.Moves) < cluster.MaxMaintenanceMoves)
	found := r.tx.Relocate(kept, l)
	if len(found.Stuck) > 0 {
		if other := r.tx.Relocate(free, l); len(other.Stuck) < len(found.Stuck) {
			found = other
		}
	}
	r.adopt(found)
}

// goal is what a pending move still has to achieve.
func (r *run) goal(mv *cluster.PlannedMove) scheduler.Goal {
	c, _ := r.st.Containers().Get(mv.CTID)
	if placement.ArrivalOf(c, mv.Mode) == placement.Cold {
		return scheduler.Goal{ID: mv.CTID, How: scheduler.Cold}
	}
	how, _ := r.tx.Departure(c, r.policy(c, mv))
	return scheduler.Goal{ID: mv.CTID, How: how}
}

// adopt makes a relocation the plan of the pending moves. One that it leaves out keeps its target and goes last.
func (r *run) adopt(found scheduler.Relocation) {
	planned, last := map[string]bool{}, 0
	for _, s := range found.Steps {
		c, _ := r.st.Containers().Get(s.Container)
		i := slices.IndexFunc(r.job.Moves, func(mv cluster.PlannedMove) bool { return mv.CTID == c.CTID })
		if i < 0 {
			i, r.job.Moves = len(r.job.Moves), append(r.job.Moves, newMove(c, s.RoomFor))
		}
		mv := &r.job.Moves[i]
		if r.assign(mv, c, s); mv.Estimate.Bytes == 0 {
			r.estimate(mv)
		}
		r.markOneWay(mv, new(record.OneWayMoves))
		planned[c.CTID], last = true, max(last, s.Stage+1)
	}
	// A move that has never been tried, and makes no room any more, is no part of the job.
	r.job.Moves = slices.DeleteFunc(r.job.Moves, func(mv cluster.PlannedMove) bool {
		return mv.State == cluster.MovePending && mv.RoomFor != "" && !planned[mv.CTID] && len(mv.Tried) == 0 && mv.RefusedSince.IsZero()
	})
	for i := range r.job.Moves {
		switch mv := &r.job.Moves[i]; {
		case mv.State != cluster.MovePending || mv.To == "" || planned[mv.CTID]:
		case mv.RoomFor != "":
			r.giveUp(mv, about(mv, cluster.CodeSuperseded, "the plan has changed"))
		default:
			c, _ := r.st.Containers().Get(mv.CTID)
			if r.tx.Plan(c, mv.To); r.staged() {
				mv.Stage = last
			}
		}
	}
}

// giveUp ends a move that has harmed nothing. One that only makes room is no failure of the job.
func (r *run) giveUp(mv *cluster.PlannedMove, why diag.Message) {
	if mark(mv, cluster.MoveFailed, why); mv.RoomFor != "" {
		mv.State = cluster.MoveLeft
	}
}

// brokenRules lists what the job's moves have left of an affinity group or another rule, although it was not relaxed.
func (r *run) brokenRules() (items []string) {
	for _, mv := range r.job.Moves {
		if mv.RoomFor == "" || !mv.Committed || slices.Contains(r.job.Options.Relax, cluster.RuleAffinity) {
			continue
		}
		if slices.Contains(r.tx.Broken(mv.CTID), cluster.RuleAffinity) {
			items = append(items, label(mv)+" has moved to "+mv.To+" without the rest of its affinity group")
		}
	}
	return items
}
