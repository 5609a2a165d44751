package scheduler

import (
	"math"
	"math/rand/v2"
	"slices"
)

// pair is what heat (as a difference) and spread become when container i goes to node b and then container j to node d.
func (c *core) pair(i, b, j, d int32) (heat, spread float64) {
	a, e := c.at[i], c.at[j]
	ai, aj := &c.amount[i], &c.amount[j]
	flag := func(yes bool) float64 {
		if yes {
			return 1
		}
		return 0
	}
	// The second move finds the loads that the first left.
	ea, eb, da, db := flag(e == a), flag(e == b), flag(d == a), flag(d == b)
	ina, ine := flag(c.flags[a]&nodeOpen != 0), flag(c.flags[e]&nodeOpen != 0)
	la, lb, le, ld := &c.load[a], &c.load[b], &c.load[e], &c.load[d]
	va, vb, ve, vd := c.inv(a), c.inv(b), c.inv(e), c.inv(d)
	k := 1 / c.open
	for r := range c.nd & (maxDims - 1) {
		x1, y1 := ai[r]*va[r], ai[r]*vb[r]
		x2, y2 := aj[r]*ve[r], aj[r]*vd[r]
		l2, m2 := le[r]-ea*x1+eb*y1, ld[r]-da*x1+db*y1
		mean := (c.s1[r] + y1 - ina*x1 + y2 - ine*x2) * k
		v := (c.s2[r]+y1*(y1+2*lb[r])+ina*x1*(x1-2*la[r])+y2*(y2+2*m2)+ine*x2*(x2-2*l2))*k - mean*mean
		if v > noise {
			spread += c.w[r] * math.Sqrt(v)
		}
		if !c.hot || c.prof.Dims[r].High == 0 {
			continue
		}
		h := c.prof.Dims[r].High
		heat += over(lb[r]+y1, h) - over(lb[r], h) + over(la[r]-x1, h) - over(la[r], h) + over(m2+y2, h) - over(m2, h) + over(l2-x2, h) - over(l2, h)
	}
	return heat, spread
}

// annealing is simulated annealing over assignments. A container counts against the budget while it is away from home, wherever it went
// before: the search may send it back for a refund and spend that better. That is what single improving steps can't do.
type annealing struct {
	*search
	rng   *rand.Rand
	nodes []int32 // open ones
	away  []int32
	where []int32 // container -> place in away
	heat  float64 // since the begin
	temp  float64
}

// The course of the temperature, and the price of a score above the target: against the memory that moves, as a share of what the greedy
// plan moves, so that a score just above it is never worth the memory saved.
const (
	hotShare    = 0.7
	coldShare   = 0.001
	targetSlope = 60
	// How many steps a container needs for the whole course, and after how many the speed is known.
	stepsEach = 3000
	probe     = 64 << 10
	// In a small cluster it is much a matter of chance where one course ends. So with steps for several, of so many for each container, the
	// search heats up again each time that it has cooled to this share.
	repeatEach  = 2 * stepsEach
	repeatShare = 0.01
)

// What is tried, in per cent of the steps; the rest lets one more container leave home.
const (
	tryInstead = 25 // one that is away returns, and another of its node goes where it was
	trySwap    = 25 // one that is away changes places with another
	tryOther   = 25 // one that is away goes elsewhere, perhaps home
)

// anneal looks for a better assignment within the budget, in so many steps, and returns the best that it saw.
func (s *search) anneal(steps int) []int32 {
	a := &annealing{search: s, rng: rand.New(rand.NewPCG(s.o.Seed, uint64(len(s.all)))), nodes: s.openNodes(), where: make([]int32, len(s.at))}
	best := slices.Clone(s.at)
	if len(a.nodes) < 2 || len(s.all) == 0 {
		return best
	}
	for _, i := range s.all {
		a.track(i)
	}
	spread := s.spread(&s.s1, &s.s2)
	now := a.total(0, spread, s.cost)
	low := now
	// Steps that make the score worse by about a container's part of it are taken at the begin, and none that anybody would notice at
	// the end. With too little time to cool down from there the search begins cooler, and stays near what it was given.
	hot := max(spread, 1e-6) * hotShare / float64(len(a.nodes))
	share, begin, courses, cold := 0.0, 0.0, 1, coldShare
	if s.o.Elapsed != nil {
		begin = s.o.Elapsed()
	} else if n := steps / (repeatEach * len(s.all)); n > 1 {
		courses, cold = n, repeatShare
	}
	for step := 0; share < 1; step++ {
		if step&0x3ff == 0 {
			if share = float64(step) / float64(steps); s.o.Elapsed != nil {
				share = (s.o.Elapsed() - begin) / max(1e-9, 1-begin)
			}
			if s.stop() {
				break
			}
			if step == probe && share > 0 && s.o.Elapsed != nil {
				all := probe / share / float64(stepsEach*len(s.all))
				hot *= min(1, all*all)
			}
			a.temp = hot * math.Pow(cold, math.Mod(share*float64(courses), 1))
		}
		if step&0xfffff == 0xfffff {
			s.resum()
		}
		e, ok := a.try(now)
		if !ok {
			continue
		}
		if now = e; now < low-1e-12 {
			low = now
			copy(best, s.at)
			if now <= s.goal {
				break
			}
		}
	}
	return best
}

// total is what the annealing makes small.
func (a *annealing) total(heat, spread, cost float64) float64 {
	e := a.energy(heat, spread)
	if a.o.Target > 0 {
		return targetSlope*max(0, e-a.o.Target) + cost
	}
	return e + cost
}

// accept decides about a step from energy now to e.
func (a *annealing) accept(now, e float64) bool {
	return e <= now || a.rng.Float64() < math.Exp((now-e)/a.temp)
}

func (a *annealing) pick(from []int32) int32 { return from[a.rng.Uint32N(uint32(len(from)))] }

// track keeps the list of those that are away.
func (a *annealing) track(i int32) {
	k, out := a.where[i], a.at[i] != a.home[i]
	in := int(k) < len(a.away) && a.away[k] == i
	switch {
	case out && !in:
		a.where[i] = int32(len(a.away))
		a.away = append(a.away, i)
	case !out && in:
		last := a.away[len(a.away)-1]
		a.away[k], a.where[last] = last, k
		a.away = a.away[:len(a.away)-1]
	}
}

// try makes one random step, if it is allowed and accepted. It returns the energy after it.
func (a *annealing) try(now float64) (float64, bool) {
	kind := a.rng.Uint32N(100)
	switch {
	case len(a.away) == 0 || kind >= tryInstead+trySwap+tryOther:
		i := a.pick(a.all)
		if a.at[i] != a.home[i] {
			return 0, false
		}
		to := a.pick(a.nodes)
		if a.affords(i) {
			return a.one(now, i, to)
		}
		if len(a.away) == 0 {
			return 0, false
		}
		j := a.pick(a.away)
		return a.two(now, j, a.home[j], i, to)
	case kind < tryInstead:
		j := a.pick(a.away)
		near := a.m.here[a.home[j]]
		if len(near) == 0 {
			return 0, false
		}
		i := a.pick(near)
		if a.at[i] != a.home[i] || a.m.cts[i].Fixed != "" {
			return 0, false
		}
		return a.two(now, j, a.home[j], i, a.at[j])
	case kind < tryInstead+trySwap:
		i, j := a.pick(a.away), int32(0)
		if a.rng.Uint32()&1 == 0 {
			j = a.pick(a.away)
		} else {
			j = a.pick(a.all)
		}
		return a.two(now, i, a.at[j], j, a.at[i])
	}
	i, to := a.pick(a.away), int32(0)
	if a.rng.Uint32()&7 == 0 {
		to = a.home[i]
	} else {
		to = a.pick(a.nodes)
	}
	return a.one(now, i, to)
}

// one tries to move container i to node to.
func (a *annealing) one(now float64, i, to int32) (float64, bool) {
	if to == a.at[i] || !a.fits(i, to) {
		return 0, false
	}
	_, heat, spread := a.moved(i, to)
	e := a.total(a.heat+heat, spread, a.cost+a.dearer(i, to))
	if !a.accept(now, e) {
		return 0, false
	}
	a.heat += heat
	a.goTo(i, to)
	a.track(i)
	return e, true
}

// dearer is how the price changes if container i goes to node to.
func (a *annealing) dearer(i, to int32) float64 { return a.priceOn(i, to) - a.priceOn(i, a.at[i]) }

// leaves is 1 if container i leaves home by going to node to, -1 if it returns.
func (a *annealing) leaves(i, to int32) float64 {
	switch a.home[i] {
	case a.at[i]:
		return 1
	case to:
		return -1
	}
	return 0
}

// two tries to move container i to node b and container j to node d together.
func (a *annealing) two(now float64, i, b, j, d int32) (float64, bool) {
	if i == j || b == a.at[i] || d == a.at[j] || a.flags[b]&a.flags[d]&nodeOpen == 0 {
		return 0, false
	}
	li, lj := a.leaves(i, b), a.leaves(j, d)
	if a.moves+int(li+lj) > a.maxMoves || a.bytes+int64(li)*a.need[i][1]+int64(lj)*a.need[j][1] > a.maxBytes || !a.bothFit(i, b, j, d) {
		return 0, false
	}
	heat, spread := a.pair(i, b, j, d)
	e := a.total(a.heat+heat, spread, a.cost+a.dearer(i, b)+a.dearer(j, d))
	if !a.accept(now, e) {
		return 0, false
	}
	a.heat += heat
	a.goTo(i, b)
	a.goTo(j, d)
	a.track(i)
	a.track(j)
	return e, true
}

// bothFit tells whether i can be at node b and j at node d when both have moved.
func (a *annealing) bothFit(i, b, j, d int32) bool {
	for r := range a.need[i] {
		fb, fd := a.free[b][r], a.free[d][r]
		if a.at[j] == b {
			fb += a.needOn(j, b)[r]
		}
		if a.at[i] == d {
			fd += a.needOn(i, d)[r]
		}
		if b == d {
			fb -= a.needOn(j, b)[r]
		}
		if a.needOn(i, b)[r] > fb || a.needOn(j, d)[r] > fd {
			return false
		}
	}
	if len(a.member[i]) > 0 && len(a.member[j]) > 0 && slices.ContainsFunc(a.member[i], func(g int32) bool { return slices.Contains(a.member[j], g) }) {
		return a.apart(i, b, j, d)
	}
	return a.allowed(i, b) && a.allowed(j, d)
}

// apart is the check for two containers of one group: they may take each other's place. Only for those that have no other rule.
func (a *annealing) apart(i, b, j, d int32) bool {
	if len(a.member[i]) != 1 || len(a.member[j]) != 1 || a.groups[a.member[i][0]].kind != apart {
		return false
	}
	g := a.member[i][0]
	domain := a.domain[a.groups[g].key]
	others := func(n int32) int32 {
		c := a.count.get(g, domain[n])
		for _, k := range [...]int32{i, j} {
			if domain[a.at[k]] == domain[n] {
				c--
			}
		}
		return c
	}
	lone := func(i, to int32) bool { return a.bad[a.sel[i]][to] == 0 && a.platOK[a.plat[a.at[i]]][a.plat[to]] }
	return domain[b] != domain[d] && others(b) == 0 && others(d) == 0 && lone(i, b) && lone(j, d)
}
