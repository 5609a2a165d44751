package scheduler

import (
	"cmp"
	"slices"
)

// Balance plans the migrations that make the objective small, within the budget of o. m is not changed.
//
// What must not stay where it is goes first; then single moves as long as one gains more than it costs; then a search for a better set of
// moves than single steps find; and at last the order in which they can be made. The better of both results counts.
func Balance(m *Model, o Options) *Plan {
	s := newSearch(m, o)
	s.price = s.prices()
	return s.solve()
}

// prices says what it costs, in score, to have each container elsewhere: what a move must gain at least, and its migration's cost over the
// time that the gain lasts. Under a budget the score of a profile with Sum is all that counts, as in Ganeti.
func (s *search) prices() []float64 {
	if s.o.Target > 0 || s.prof.Sum && (s.o.MaxMoves > 0 || s.o.MaxBytes > 0) {
		return nil
	}
	price := make([]float64, len(s.at))
	for _, i := range s.all {
		price[i] = s.prof.MinGain / max(s.open, 1)
		if h := s.o.Cost.Horizon.Seconds(); h > 0 {
			price[i] += s.o.Cost.withDefaults().price(s.o.Cost.Predict(s.m.cts[i])) / h
		}
	}
	return price
}

// effort is how many steps of search suit the size of the problem.
func (s *search) effort() int {
	switch {
	case s.o.Effort != 0:
		return max(0, s.o.Effort)
	case len(s.all) > 50_000:
		return 0
	}
	return 3_000_000 + 5000*len(s.all)
}

func (s *search) solve() *Plan {
	s.repair(s.all)
	s.descend()
	n := s.effort()
	if n == 0 || s.stop() {
		return s.plan(s.steps)
	}
	if s.o.Target > 0 {
		return s.cheapest(n)
	}
	greedy := result{slices.Clone(s.steps), s.now, s.cost}
	if s.o.MaxMoves <= 0 {
		// A better plan, not one that turns the whole cluster over for a little more.
		s.maxMoves = s.moves + s.moves/8 + 1
	}
	found := s.sequence(s.anneal(n))
	found.descend()
	if found.beats(greedy) {
		return found.plan(found.steps)
	}
	return s.plan(greedy.steps)
}

// result is a plan that another may beat.
type result struct {
	steps []step
	now   Objective
	cost  float64
}

// beats tells whether s is better than r, the price of the moves included.
func (s *search) beats(r result) bool {
	mine := s.now
	mine.Spread += s.cost
	r.now.Spread += r.cost
	return mine.Less(r.now)
}

// plan puts the steps into words.
func (s *search) plan(steps []step) *Plan {
	m := s.m
	p := &Plan{Profile: s.prof.Name, Before: m.objective(), Moves: make([]Move, 0, len(steps)), Cut: s.cut}
	p.After = p.Before
	run := m.fork()
	for _, t := range steps {
		c := m.cts[t.i]
		run.shift(t.i, t.to)
		t.after.Spread = run.exactSpread()
		p.Moves = append(p.Moves, Move{Container: c.ID, Name: c.Name, From: m.nodes[t.from].Name, To: m.nodes[t.to].Name, After: t.after, Why: t.why,
			Cost: s.o.Cost.Predict(c), Versions: [2]uint64{m.version[t.from], m.version[t.to]}})
		p.Bytes += uint64(m.need[t.i][1])
		p.After = t.after
	}
	p.Stuck = s.stuck(run.at)
	return p
}

const budgetSpent = "the plan's budget is spent"

// stuck lists what is still on nodes that are to be emptied.
func (s *search) stuck(at []int32) []Stuck {
	var out []Stuck
	var end *Model
	for i, n := range at {
		if n < 0 || s.flags[n]&nodeLeave == 0 {
			continue
		}
		c := s.m.cts[i]
		why := cmp.Or(s.refused[c.ID], c.Fixed)
		if why == "" && s.flags[n]&nodeLive == 0 {
			why = "its node is " + cmp.Or(string(s.m.nodes[n].State), "unknown")
		}
		if why == "" {
			if end == nil { // the room that the plan leaves is what counts
				end = s.m.Clone()
				end.core = *s.m.fork()
				for j, to := range at {
					if to >= 0 && to != end.at[j] {
						end.shift(int32(j), to)
					}
				}
			}
			q := end.moving(int32(i), n, false)
			if why = end.explain(&q).String(); end.choose(&q) >= 0 {
				why = budgetSpent
			}
		}
		out = append(out, Stuck{Container: c.ID, Node: s.m.nodes[n].Name, Why: why})
	}
	slices.SortFunc(out, func(a, b Stuck) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Container, b.Container))
	})
	return out
}
