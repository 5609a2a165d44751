package placement

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// keepPlan remembers the steps of a failover for each node that it empties. A search is bounded, so after a slight change it may miss
// a plan that still fits: the standing answer's yes, or the rest of a failover whose first moves have ended.
func (a *Allocator) keepPlan(goals []Goal, p Plan) {
	steps := slices.Clone(p.Room)
	for _, g := range goals {
		if s, placed := p.Steps[g.CTID]; placed && !g.Idle {
			steps = append(steps, s)
		}
	}
	a.shared.mu.Lock()
	defer a.shared.mu.Unlock()
	for _, g := range goals {
		c, _ := a.model.Container(g.CTID)
		a.plans[c.Node] = steps
	}
}

func (s *shared) forgetPlan(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.plans, node)
}

// keptSteps returns those of the goals' nodes. No container has two.
func (a *Allocator) keptSteps(goals []Goal) (steps []scheduler.Step) {
	a.shared.mu.Lock()
	defer a.shared.mu.Unlock()
	nodes, moved := map[string]bool{}, map[string]bool{}
	for _, g := range goals {
		c, _ := a.model.Container(g.CTID)
		if nodes[c.Node] {
			continue
		}
		nodes[c.Node] = true
		for _, s := range a.plans[c.Node] {
			if !moved[s.Container] {
				steps, moved[s.Container] = append(steps, s), true
			}
		}
	}
	return steps
}

// recall follows what is left of the kept plan, if that gives each of its goals a node. Else it returns first.
func (a *Allocator) recall(goals []Goal, first Plan, l Leeway) Plan {
	kept := a.keptSteps(goals)
	if !l.recall || len(kept) == 0 {
		return first
	}
	wanted, staying, roomFor := map[string]Goal{}, a.staying(l), map[string]string{}
	for _, g := range goals {
		wanted[g.CTID] = g
	}
	var moves []scheduler.Goal
	for _, s := range kept {
		c, _ := a.model.Container(s.Container)
		switch g, goal := wanted[s.Container]; {
		case c.Node != s.From || g.Idle:
		case goal:
			moves = append(moves, scheduler.Goal{ID: g.CTID, To: cmp.Or(g.To, s.To), How: g.How})
		case s.RoomFor == "" || staying[c.ID]:
		case c.Fixed == "":
			moves, roomFor[c.ID] = append(moves, scheduler.Goal{ID: c.ID, To: s.To, How: scheduler.Live}), s.RoomFor
		case c.Yields:
			moves, roomFor[c.ID] = append(moves, scheduler.Goal{ID: c.ID, To: s.To, How: c.Leaves}), s.RoomFor
		}
	}
	found := scheduler.Relocate(a.model, moves, scheduler.Latitude{Relax: l.Relax})
	for i, s := range found.Steps {
		if found.Steps[i].RoomFor = roomFor[s.Container]; roomFor[s.Container] != "" && len(s.Relaxed) > 0 {
			return first
		}
	}
	if slices.ContainsFunc(found.Stuck, func(s scheduler.Stuck) bool { return roomFor[s.Container] == "" }) {
		return first
	}
	return a.complete(found.Steps, goals, l)
}
