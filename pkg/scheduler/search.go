package scheduler

import (
	"cmp"
	"math"
	"slices"
)

// step is one migration that a search has decided on.
type step struct {
	i, from, to int32
	after       Objective
	why         string
}

// search is a plan in the making: an assignment of containers to nodes, compared with where they are now.
type search struct {
	*core
	m     *Model
	o     Options
	home  []int32   // where each container is now
	all   []int32   // containers that can move
	price []float64 // what it costs to have a container away from home, in score; nil: nothing

	now   Objective
	moves int     // containers away from home
	bytes int64   // their memory
	cost  float64 // their price

	goal     float64 // the annealing may end there
	maxMoves int
	maxBytes int64
	steps    []step // in order, if they are recorded
	cut      bool
	refused  map[string]string // by ID: why a container stays, if that is known already
}

func newSearch(m *Model, o Options) *search {
	s := &search{core: m.fork(), m: m, o: o, home: m.at, now: m.objective(), maxMoves: math.MaxInt, maxBytes: math.MaxInt64}
	s.resum()
	if o.MaxMoves > 0 {
		s.maxMoves = o.MaxMoves
	}
	if o.MaxBytes > 0 {
		s.maxBytes = int64(min(o.MaxBytes, math.MaxInt64))
	}
	for i, n := range m.at {
		if n >= 0 && m.flags[n]&nodeLive != 0 && m.cts[i].Fixed == "" {
			s.all = append(s.all, int32(i))
		}
	}
	return s
}

// fresh returns a search that begins where s began.
func (s *search) fresh() *search {
	f := *s
	f.core = s.m.fork()
	f.resum()
	f.now, f.moves, f.bytes, f.cost, f.steps = s.m.objective(), 0, 0, 0, nil
	return &f
}

// stop tells whether the time to search is over.
func (s *search) stop() bool {
	return s.halt() || s.o.Elapsed != nil && s.o.Elapsed() >= 1
}

// halt tells whether nothing more is to be done than what it takes to return a plan.
func (s *search) halt() bool {
	s.cut = s.cut || s.o.Stop != nil && s.o.Stop()
	return s.cut
}

// valueAt is the objective after container i moves to node to.
func (s *search) valueAt(i, to int32) Objective {
	debt, heat, spread := s.moved(i, to)
	return Objective{Debt: s.now.Debt + debt, Heat: s.now.Heat + heat, Spread: spread, sum: s.now.sum,
		missed: s.now.missed + s.misses(s.sel[i], to) - s.misses(s.sel[i], s.at[i])}
}

// affords tells whether the budget has room for one more container away from home.
func (s *search) affords(i int32) bool {
	return s.moves < s.maxMoves && s.bytes+s.need[i][1] <= s.maxBytes
}

// priceOn is what it costs to have container i on node n.
func (s *search) priceOn(i, n int32) float64 {
	if s.price == nil || n == s.home[i] {
		return 0
	}
	return s.price[i] + s.detour(i, n)
}

// detour is the further price of a move that passes over the container's standby copy: that of one more move, and of sending all its files.
func (s *search) detour(i, n int32) float64 {
	if len(s.standbyOf(i)) == 0 || s.hasStandby(i, n) || s.o.Target > 0 {
		return 0
	}
	price := s.prof.MinGain / max(s.open, 1)
	if h := s.o.Cost.Horizon.Seconds(); h > 0 {
		price += s.o.Cost.withDefaults().price(Cost{Bytes: s.m.cts[i].DiskUsed}) / h
	}
	return price
}

// goTo moves a container and keeps the budget. The objective is the caller's.
func (s *search) goTo(i, to int32) {
	if s.at[i] != s.home[i] {
		s.moves--
		s.bytes -= s.need[i][1]
		s.cost -= s.priceOn(i, s.at[i])
	}
	s.shift(i, to)
	if to != s.home[i] {
		s.moves++
		s.bytes += s.need[i][1]
		s.cost += s.priceOn(i, to)
	}
}

// take makes a move that a plan will have, with the reason for it.
func (s *search) take(i, to int32, after Objective, why string) {
	if why == "" {
		why = s.reason(i, to, after)
	}
	from := s.at[i]
	s.goTo(i, to)
	s.now = after
	s.steps = append(s.steps, step{i, from, to, after, why})
}

// heatWeight makes heat and spread one number for the search. What it finds is judged one after the other.
const heatWeight = 100

// energy is what the search makes small beside the hard debt.
func (s *search) energy(heat, spread float64) float64 { return heatWeight*heat + spread }

// repair begins a search by moving what must not stay where it is. If single moves leave containers on nodes that are to be emptied,
// [Relocate] plans for those.
func (s *search) repair(among []int32) {
	s.mend(among)
	if !slices.ContainsFunc(among, func(i int32) bool { return s.flags[s.at[i]]&nodeLeave != 0 }) {
		return
	}
	var goals []Goal
	for i, n := range s.home {
		if c := &s.m.cts[i]; n >= 0 && s.flags[n]&nodeLeave != 0 && s.flags[n]&nodeLive != 0 && c.Fixed == "" {
			goals = append(goals, Goal{ID: c.ID, How: Live})
		}
	}
	other := s.fresh()
	other.follow(Relocate(s.m, goals, Latitude{MakeRoom: true, liveOnly: true}).Steps)
	if other.mend(among); other.now.Debt < s.now.Debt-same {
		*s = *other
	}
}

// mend moves what must not stay where it is, each to its best node.
func (s *search) mend(among []int32) {
	var sick []int32
	for _, i := range among {
		if s.at[i] == s.home[i] && s.sick(i) {
			sick = append(sick, i)
		}
	}
	slices.SortStableFunc(sick, func(a, b int32) int {
		// Those on nodes that are to be emptied, the hardest to place first; then those that break a rule, the cheapest first: one of two is
		// enough.
		la, lb := s.flags[s.at[a]]&nodeLeave, s.flags[s.at[b]]&nodeLeave
		if la == 0 && lb == 0 {
			return cmp.Or(cmp.Compare(s.need[a][1], s.need[b][1]), cmp.Compare(a, b))
		}
		return cmp.Or(cmp.Compare(lb, la), cmp.Compare(s.bulk(b), s.bulk(a)), cmp.Compare(a, b))
	})
	for _, i := range sick {
		if s.affords(i) && s.sick(i) {
			s.best(i)
		}
	}
}

// bulk is how hard a container is to place: its largest share of an average node.
func (s *search) bulk(i int32) float64 {
	inv, most := s.inv(s.at[i]), 0.0
	for d := range s.nd {
		most = max(most, s.amount[i][d]*inv[d])
	}
	return most
}

// sick tells whether moving i could take hard debt away.
func (s *search) sick(i int32) bool {
	n := s.at[i]
	if s.flags[n]&nodeLeave != 0 || s.bad[s.sel[i]][n] != 0 {
		return true
	}
	for r, f := range s.free[n].promised() {
		if f < 0 && s.need[i][r] > 0 {
			return true
		}
	}
	for _, g := range s.member[i] {
		domain := s.domain[s.groups[g].key][n]
		count := s.count.get(g, domain)
		switch s.groups[g].kind {
		case apart, even:
			if count > 1 {
				return true
			}
		case together:
			if count < s.count.get(g, anywhere) {
				return true
			}
		}
	}
	return false
}

// best moves i to the node where the objective becomes smallest, if one is better than where it is.
func (s *search) best(i int32) bool {
	pick, value := int32(-1), s.now
	for to := range s.load {
		if t := int32(to); t != s.at[i] && s.fits(i, t) {
			if o := s.valueAt(i, t); o.Less(value) {
				pick, value = t, o
			}
		}
	}
	if pick < 0 {
		return false
	}
	for _, t := range s.standbyOf(i) { // worth a less even load, but no debt and no heat
		if t != s.at[i] && s.fits(i, t) {
			if o := s.valueAt(i, t); o.Less(s.now) && o.Debt <= value.Debt+same && o.Heat <= value.Heat+same && o.missed <= value.missed {
				pick, value = t, o
				break
			}
		}
	}
	s.take(i, pick, value, "")
	return true
}
