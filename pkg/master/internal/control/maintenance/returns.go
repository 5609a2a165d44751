package maintenance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Origins returns the containers that were evacuated from n and are still elsewhere, and those that still are where they made room for
// them. The order undoes that of the evacuations.
func Origins(st *store.State, n cluster.Node) (wishes []Wish) {
	var extra []Wish
	for _, mv := range evacuated(st, n) {
		if c, ok := st.Containers().Get(mv.CTID); ok && mv.Committed && !mv.Displaced && c.Node != n.Name {
			wishes = append(wishes, Wish{Container: c, To: n.Name})
		}
	}
	for _, id := range n.Maintenance.Evacuations {
		job, _ := st.Maintenance().Get(id)
		for _, mv := range job.Moves {
			if c, ok := st.Containers().Get(mv.CTID); ok && mv.RoomFor != "" && mv.Committed && c.Node == mv.To && !c.Spec.NoRebalance {
				extra = append(extra, Wish{c, mv.From, mv.RoomFor})
			}
		}
	}
	slices.Reverse(extra)
	return distinct(append(wishes, extra...))
}

// distinct keeps the first wish for each container.
func distinct(wishes []Wish) []Wish {
	seen := map[string]bool{}
	return slices.DeleteFunc(wishes, func(w Wish) bool {
		again := seen[w.CTID]
		seen[w.CTID] = true
		return again
	})
}

// Balancing returns the containers that the scheduler would move to n once it is uncordoned.
func Balancing(st *store.State, n cluster.Node, v balance.View) (wishes []Wish) {
	for i := range v.Snapshot.Nodes {
		if v.Snapshot.Nodes[i].Name == n.Name {
			v.Snapshot.Nodes[i].Cordoned = false
		}
	}
	plan := scheduler.Balance(scheduler.NewModelFor(v.Snapshot, balance.Profile(v.Settings)),
		scheduler.Options{Seed: v.Seed, Stop: v.Stop, MaxMoves: cluster.MaxMaintenanceMoves, Cost: balance.Cost(v.History)})
	for _, mv := range plan.Moves {
		if c, ok := st.Containers().Get(mv.Container); ok && mv.To == n.Name {
			wishes = append(wishes, Wish{Container: c, To: n.Name})
		}
	}
	return wishes
}

// mending returns the containers that break a rule which an evacuation of n has relaxed, with the evacuated members of their affinity
// groups. Every restore brings them back.
func mending(tx *placement.Txn, n cluster.Node) (wishes []Wish) {
	st := tx.State()
	var relaxed []cluster.RuleKind
	for _, id := range n.Maintenance.Evacuations {
		job, _ := st.Maintenance().Get(id)
		relaxed = append(relaxed, job.Options.Relax...)
	}
	if len(relaxed) == 0 {
		return nil
	}
	var away []cluster.Container
	for _, mv := range evacuated(st, n) {
		if c, ok := st.Containers().Get(mv.CTID); ok && mv.Committed && c.Node != n.Name {
			away = append(away, c)
		}
	}
	groups := map[string]bool{}
	for more := true; more; {
		more = false
		away = slices.DeleteFunc(away, func(c cluster.Container) bool {
			if !slices.ContainsFunc(tx.Broken(c.CTID), func(k cluster.RuleKind) bool { return slices.Contains(relaxed, k) }) &&
				!slices.ContainsFunc(c.Spec.Rules.Affinity, func(g string) bool { return groups[g] }) {
				return false
			}
			for _, g := range c.Spec.Rules.Affinity {
				groups[g] = true
			}
			wishes, more = append(wishes, Wish{Container: c, To: n.Name}), true
			return true
		})
	}
	return wishes
}

// planReturns plans the moves of a restore. A container that has made room returns only if nothing else has to move for it.
func (p *planner) planReturns(wishes []Wish) []cluster.PlannedMove {
	for {
		extra := slices.ContainsFunc(wishes, func(w Wish) bool { return w.RoomFor != "" })
		moves := p.plan(wishes, !extra)
		if !extra || unplaced(moves) == 0 {
			return moves
		}
		// Those that find no room stay; if there are none, another container lacks something, and all of them stay.
		all := !slices.ContainsFunc(moves, func(mv cluster.PlannedMove) bool { return mv.RoomFor != "" && mv.To == "" })
		var rest []Wish
		var staying []string
		for i, mv := range moves {
			if p.tx.Unplan(mv.CTID); mv.RoomFor == "" || !all && mv.To != "" {
				rest = append(rest, wishes[i])
			} else {
				staying = append(staying, fmt.Sprintf("%s on %s: %s", label(mv), mv.From, cmp.Or(mv.Reason, "not all evacuated containers can return")))
			}
		}
		wishes = rest
		p.job.Warn(cluster.CodeLeftOut, cluster.Ref{}, "containers stay where they have made room: "+brief(staying))
	}
}
