package scheduler

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// item is a container that needs a node.
type item struct {
	i    int32
	to   int32 // the only target allowed; -1: any
	how  Departure
	goal int32 // i, or the goal that it makes room for
}

func (it item) extra() bool { return it.goal != it.i }

// unit is the goals that affinity rules link. They move together or not at all.
type unit []item

// under returns the members that are to move: none if one cannot, unless affinity is relaxed.
func (u unit) under(c concession) unit {
	stays := func(it item) bool { return it.how == Stays }
	switch {
	case !slices.ContainsFunc(u, stays):
		return u
	case c.relaxes(cluster.RuleAffinity):
		return slices.DeleteFunc(slices.Clone(u), stays)
	}
	return nil
}

// reached tells whether a unit has moved.
func (a *assignment) reached(u unit) bool {
	return slices.ContainsFunc(u, func(it item) bool { return a.at[it.i] != a.home[it.i] })
}

// open returns the units that have not moved and could.
func (a *assignment) open(units []unit) []unit {
	return slices.DeleteFunc(slices.Clone(units), func(u unit) bool { return a.reached(u) || len(u.under(concession{relax: a.Relax})) == 0 })
}

// target is the number of a named node. One that is not known gets a number that no node has.
func (a *assignment) target(name string) int32 {
	if n, ok := a.nodeIndex[name]; ok {
		return n
	}
	return int32(len(a.nodes))
}

// units groups the goals, the hardest to place first. The order does not depend on how the model numbers them.
func (a *assignment) units(goals []Goal) []unit {
	goals = slices.DeleteFunc(slices.Clone(goals), func(g Goal) bool { i, ok := a.ctIndex[g.ID]; return !ok || a.home[i] < 0 })
	slices.SortStableFunc(goals, func(x, y Goal) int {
		if x.To != "" || y.To != "" {
			return cmp.Compare(min(len(y.To), 1), min(len(x.To), 1))
		}
		p, q := a.need[a.ctIndex[x.ID]], a.need[a.ctIndex[y.ID]]
		return cmp.Or(cmp.Compare(q[1], p[1]), cmp.Compare(q[2], p[2]), cmp.Compare(q[0], p[0]), byID(x.ID, y.ID))
	})
	var items []item
	for _, g := range goals {
		it := item{i: a.ctIndex[g.ID], to: -1, how: g.How, goal: a.ctIndex[g.ID]}
		if g.To != "" {
			it.to = a.target(g.To)
		}
		items = append(items, it)
	}
	return a.byDifficulty(a.linked(items))
}

func byID(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// linked partitions items by their affinity groups, and keeps their order.
func (a *assignment) linked(items []item) (units []unit) {
	unitOf := map[int32]int{} // by group
	for _, it := range items {
		at := len(units)
		units = append(units, unit{it})
		for _, g := range a.member[it.i] {
			other, seen := unitOf[g]
			if a.groups[g].kind != together || other == at && seen {
				continue
			}
			if unitOf[g] = at; !seen {
				continue
			}
			first, second := min(at, other), max(at, other)
			units[first], units[second], at = append(units[first], units[second]...), nil, first
			for h, u := range unitOf {
				if u == second {
					unitOf[h] = first
				}
			}
		}
	}
	return slices.DeleteFunc(units, func(u unit) bool { return len(u) == 0 })
}

// byDifficulty sorts units: those with a target keep their order, then come those that the fewest nodes allow, then the largest.
func (a *assignment) byDifficulty(units []unit) []unit {
	type entry struct {
		unit  unit
		nodes int
		share float64 // of the free room, in the resource where it is largest
	}
	free, entries := a.totalFree(room{}), make([]entry, len(units))
	for k, u := range units {
		e := entry{unit: u, nodes: len(a.nodes)}
		var need room
		for _, it := range u {
			need = need.add(a.need[it.i])
			allowed := 0
			for n := range int32(len(a.nodes)) {
				if _, ok := a.admits(it, n, concession{}); ok {
					allowed++
				}
			}
			e.nodes = min(e.nodes, allowed)
		}
		for r := range need {
			e.share = max(e.share, float64(need[r])/float64(max(free[r], 1)))
		}
		if u[0].to >= 0 {
			e.nodes, e.share = -1, 0
		}
		entries[k] = e
	}
	slices.SortStableFunc(entries, func(x, y entry) int { return cmp.Or(cmp.Compare(x.nodes, y.nodes), cmp.Compare(y.share, x.share)) })
	for k, e := range entries {
		units[k] = e.unit
	}
	return units
}
