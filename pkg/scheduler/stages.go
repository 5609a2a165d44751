package scheduler

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// order sorts the moves of the attempt so that each fits when its turn comes, or reports that some wait for each other. All have been
// made, and are so afterwards.
func (a *assignment) order() bool {
	moves := a.moves[a.first:]
	a.work -= 4 * len(moves)
	for _, mv := range moves {
		a.set(mv.i, a.home[mv.i])
	}
	waiting, done := slices.Clone(moves), make([]move, 0, len(moves))
	take := func(want func(move) bool) bool {
		n := len(done)
		waiting = slices.DeleteFunc(waiting, func(mv move) bool {
			if !want(mv) || !a.fitsNow(mv) {
				return false
			}
			a.set(mv.i, mv.node)
			done = append(done, mv)
			return true
		})
		return len(done) > n
	}
	// First those that leave room behind. A move off a closed node frees none, but may free a failure domain.
	frees := func(mv move) bool { return a.home[mv.i] >= 0 && a.flags[a.home[mv.i]]&nodeOpen != 0 }
	blocks := func(mv move) bool {
		return slices.ContainsFunc(moves, func(other move) bool { return a.at[other.i] != other.node && a.makesWay(mv, other) })
	}
	for more := true; more && len(waiting) > 0; {
		more = take(frees) || slices.ContainsFunc(waiting, frees) && take(blocks) || take(func(move) bool { return true })
	}
	for _, mv := range waiting {
		a.set(mv.i, mv.node)
	}
	if len(waiting) == 0 {
		copy(moves, done)
	}
	return len(waiting) == 0
}

// fitsNow checks room and anti-affinity for a move from where the container is. Affinity holds again when its whole group has moved.
func (a *assignment) fitsNow(mv move) bool {
	from := a.home[mv.i]
	for _, g := range a.member[mv.i] {
		domain := a.domain[a.groups[g].key]
		if a.groups[g].kind == apart && (from < 0 || domain[from] != domain[mv.node]) && a.count.get(g, domain[mv.node]) > 0 &&
			(mv.extra() || !a.relaxes(cluster.RuleAntiAffinity)) {
			return false
		}
	}
	return a.needOn(mv.i, mv.node).within(a.free[mv.node])
}

// makesWay tells whether one move leaves the node, or the domain of an anti-affinity group, that another enters.
func (a *assignment) makesWay(first, second move) bool {
	from := a.home[first.i]
	if from < 0 || first.i == second.i {
		return false
	}
	return from == second.node || slices.ContainsFunc(a.member[first.i], func(g int32) bool {
		domain := a.domain[a.groups[g].key]
		return a.groups[g].kind == apart && domain[from] == domain[second.node] && slices.Contains(a.member[second.i], g)
	})
}

// relocation puts the moves into words.
func (a *assignment) relocation(units []unit) (r Relocation) {
	var makers []int // the moves that another could wait for
	for k, mv := range a.moves {
		s := Step{Container: a.cts[mv.i].ID, From: a.nodes[a.home[mv.i]].Name, To: a.nodes[mv.node].Name, Cold: mv.cold}
		for _, earlier := range makers {
			if a.makesWay(a.moves[earlier], mv) {
				s.Stage = max(s.Stage, r.Steps[earlier].Stage+1)
			}
		}
		if a.flags[a.home[mv.i]]&nodeOpen != 0 || len(a.member[mv.i]) > 0 {
			makers = append(makers, k)
		}
		if mv.extra() {
			s.RoomFor = a.cts[mv.goal].ID
		} else {
			s.Relaxed = slices.DeleteFunc(a.broken(mv.i), func(k cluster.RuleKind) bool { return !slices.Contains(a.Relax, k) })
		}
		r.Steps = append(r.Steps, s)
	}
	for _, u := range units {
		why := ""
		for _, it := range u {
			if a.at[it.i] != a.home[it.i] {
				continue
			}
			t := Stuck{Container: a.cts[it.i].ID, Node: a.nodes[a.home[it.i]].Name}
			if it.how != Stays {
				if why == "" {
					why = a.whyStuck(u)
				}
				t.Why = why
			}
			r.Stuck = append(r.Stuck, t)
		}
	}
	return r
}

// Broken returns the kinds of rules that a container breaks where it is.
func (m *Model) Broken(id string) []cluster.RuleKind {
	if i, ok := m.ctIndex[id]; ok && m.at[i] >= 0 {
		return m.broken(i)
	}
	return nil
}

func (m *Model) broken(i int32) (kinds []cluster.RuleKind) {
	n := m.at[i]
	for _, g := range m.member[i] {
		here := m.count.get(g, m.domain[m.groups[g].key][n])
		if kind := m.groups[g].kind; kind == apart && here > 1 {
			kinds = append(kinds, cluster.RuleAntiAffinity)
		} else if kind == together && here < m.count.get(g, everyone) {
			kinds = append(kinds, cluster.RuleAffinity)
		}
	}
	if slices.ContainsFunc(m.checks[m.sel[i]], func(c cluster.Constraint) bool { return !c.Holds(m.nodes[n].Labels) }) {
		kinds = append(kinds, cluster.RuleConstraint)
	}
	return slices.Compact(kinds)
}

// whyStuck explains a unit in the room that the other moves leave.
func (a *assignment) whyStuck(u unit) string {
	if len(u) == 1 {
		return cmp.Or(a.refusal(u[0]), "the containers that it waits for cannot move")
	}
	const whole = "its affinity group cannot move as a whole: "
	for _, it := range u {
		if it.how == Stays && len(u.under(concession{relax: a.Relax})) == 0 {
			return whole + a.cts[it.i].ID + " stays"
		}
	}
	// Lifted, so that the members do not hold each other where they are.
	f := a.fork()
	for _, it := range u {
		f.lift(it.i)
	}
	for _, it := range u {
		if why := f.refusal(it); why != "" && it.how != Stays {
			return whole + a.cts[it.i].ID + ": " + why
		}
	}
	return whole + "no node or failure domain takes all its members"
}

// refusal is what a placement would say of an item; empty if it would find a node.
func (a *assignment) refusal(it item) string {
	from := a.home[it.i]
	q := a.moving(it.i, from, it.how != Live)
	q.refuse = map[int32]string{from: "its present node"}
	q.member = slices.DeleteFunc(slices.Clone(q.member), func(g int32) bool {
		kind := a.groups[g].kind
		return kind == even || slices.Contains(a.Relax, [...]cluster.RuleKind{apart: cluster.RuleAntiAffinity, together: cluster.RuleAffinity}[kind])
	})
	refused := &RefusedError{}
	switch {
	case int(it.to) == len(a.nodes):
		return "its target is not known any more"
	case it.to >= 0:
		refused.Node = a.nodes[it.to].Name
		refused.Explanation.add(a.verdict(&q, it.to))
	default:
		refused.Explanation = a.explain(&q)
	}
	passed := refused.Explanation.Nodes
	for _, n := range refused.Explanation.Refused {
		passed -= n
	}
	switch {
	case passed == 0:
		return refused.Error()
	case !a.shared[a.sel[it.i]] && slices.ContainsFunc(a.moves, func(mv move) bool {
		return !a.lands(a.sel[it.i], a.needOn(it.i, mv.node)[2]+a.landed[mv.node], mv.node)
	}):
		return "the other moves leave too little free on the disks"
	}
	return ""
}
