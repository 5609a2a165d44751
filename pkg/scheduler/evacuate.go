package scheduler

import (
	"slices"
	"strings"
)

// Evacuate plans with [Relocate] how the named nodes become empty. Nothing else moves but what has to make room. Stuck says what stays,
// and why. Of the limits in o, those of moves and bytes apply.
func Evacuate(m *Model, nodes []string, o Options) *Plan {
	return evacuate(m, nodes, o, func(c *Container, online bool) Departure {
		if !online {
			return Stays
		}
		return c.departure()
	})
}

// Lose tells whether everything still fits when the named nodes are gone: their containers, running or not, are started on the others, and
// nothing moves but what has to make room. Stuck says what finds no place.
func Lose(m *Model, nodes []string) *Plan {
	return evacuate(m, nodes, Options{MoveGroups: true}, func(*Container, bool) Departure { return Cold })
}

// IsReservation tells whether an ID is that of room held for a container that is elsewhere.
func IsReservation(id string) bool { return strings.Contains(id, "@") }

func evacuate(m *Model, nodes []string, o Options, how func(c *Container, online bool) Departure) *Plan {
	m = m.Clone()
	var goals []Goal
	for _, name := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		n, ok := m.nodeIndex[name]
		if !ok {
			continue
		}
		m.drain(n)
		for _, i := range m.here[n] {
			if c := &m.cts[i]; !IsReservation(c.ID) || c.Fixed == "" {
				goals = append(goals, Goal{ID: c.ID, How: how(c, m.flags[n]&nodeLive != 0)})
			}
		}
	}
	r := Relocate(m, goals, Latitude{MakeRoom: !o.NoMakeRoom, MoveGroups: o.MoveGroups, Relax: o.Relax})
	s := newSearch(m, o)
	s.refused = map[string]string{}
	for _, t := range r.Stuck {
		s.refused[t.Container] = t.Why
	}
	for _, t := range r.Steps {
		s.refused[t.Container] = budgetSpent
	}
	s.follow(r.Steps)
	p := s.plan(s.steps)
	for k := range p.Moves {
		p.Moves[k].Cold, p.Moves[k].RoomFor = r.Steps[k].Cold, r.Steps[k].RoomFor
	}
	return p
}

// follow takes the first steps, as many as the budget allows, but none that only makes room for a step beyond it.
func (s *search) follow(steps []Step) {
	last, bytes := 0, s.bytes
	for k, t := range steps {
		if bytes += s.need[s.m.ctIndex[t.Container]][1]; s.moves+k >= s.maxMoves || bytes > s.maxBytes {
			steps = steps[:last]
			break
		}
		if t.RoomFor == "" {
			last = k + 1
		}
	}
	for _, t := range steps {
		i, to := s.m.ctIndex[t.Container], s.m.nodeIndex[t.To]
		s.take(i, to, s.valueAt(i, to), t.Why())
		if len(t.Relaxed) > 0 { // valueAt knows only moves that keep the rules
			s.now.Debt = s.debts()
			s.steps[len(s.steps)-1].after = s.now
		}
	}
}
