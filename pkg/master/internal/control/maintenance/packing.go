package maintenance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxFirstFit bounds the eligibility checks of a first-fit pass, during which nothing else is placed.
const maxFirstFit = 50_000

// placeAll plans a set of containers, the largest first. It spreads them by the scheduler's score. If that leaves some without a
// target it also tries first-fit, which packs tighter, and keeps the better plan.
func (p *planner) placeAll(containers []cluster.Container) []cluster.PlannedMove {
	groups := affinityGroups(containers)
	pass := func(firstFit []string) (moves []cluster.PlannedMove) {
		p.firstFit = firstFit
		p.release(containers)
		for _, g := range groups {
			moves = append(moves, p.placeGroup(g)...)
		}
		return moves
	}
	spread := pass(nil)
	if unplaced(spread) == 0 {
		return spread
	}
	var targets []string
	for n := range p.tx.State().Nodes().Where(schedulable) {
		targets = append(targets, n.Name)
	}
	if len(targets)*len(containers) > maxFirstFit {
		return spread
	}
	if packed := pass(targets); unplaced(packed) < unplaced(spread) {
		return packed
	}
	return pass(nil)
}

func schedulable(n *cluster.Node) bool { return n.State == cluster.NodeOnline && !n.Cordoned }

func unplaced(moves []cluster.PlannedMove) (n int) {
	for _, mv := range moves {
		if mv.To == "" {
			n++
		}
	}
	return n
}

func (p *planner) release(containers []cluster.Container) {
	for _, c := range containers {
		p.tx.Unplan(c.CTID)
	}
}

// placeGroup moves all members of an affinity group or none. The first member decides for the rest, so its choices are tried in turn.
func (p *planner) placeGroup(group []cluster.Container) []cluster.PlannedMove {
	if len(group) == 1 {
		return []cluster.PlannedMove{p.place(group[0], nil)}
	}
	var why string
	moves, exclude := make([]cluster.PlannedMove, len(group)), map[string]string{}
	for {
		for i, c := range group {
			moves[i] = p.place(c, exclude)
		}
		stuck := slices.IndexFunc(moves, func(mv cluster.PlannedMove) bool { return mv.To == "" })
		if stuck < 0 {
			return moves
		}
		p.release(group)
		why = cmp.Or(why, fmt.Sprintf("its affinity group cannot move as a whole: %s: %s", label(moves[stuck]), moves[stuck].Reason))
		if stuck == 0 || exclude[moves[0].To] != "" {
			break
		}
		exclude[moves[0].To] = "no room for the affinity group"
	}
	for i, c := range group {
		if moves[i] = p.stay(c, moves[i], why); p.policy(c) == cluster.FallbackStop {
			moves[i].State = cluster.MovePending
			p.fallBack(c, &moves[i], why)
		}
	}
	return moves
}

// affinityGroups partitions containers into those that affinity rules link, the group with the most memory first.
func affinityGroups(containers []cluster.Container) (groups [][]cluster.Container) {
	for _, c := range containers {
		merged := []cluster.Container{c}
		for _, rule := range c.Spec.Rules.Affinity {
			if i := slices.IndexFunc(groups, func(g []cluster.Container) bool {
				return slices.ContainsFunc(g, func(o cluster.Container) bool { return slices.Contains(o.Spec.Rules.Affinity, rule) })
			}); i >= 0 {
				merged = append(groups[i], merged...)
				groups = slices.Delete(groups, i, i+1)
			}
		}
		groups = append(groups, merged)
	}
	need := func(g []cluster.Container) (sum cluster.Resources) {
		for _, c := range g {
			sum = sum.Add(c.Spec.Resources)
		}
		return sum
	}
	slices.SortStableFunc(groups, func(a, b []cluster.Container) int {
		x, y := need(a), need(b)
		return cmp.Or(cmp.Compare(y.MemoryBytes, x.MemoryBytes), cmp.Compare(y.DiskBytes, x.DiskBytes), cmp.Compare(y.CPUMilli, x.CPUMilli))
	})
	return groups
}
