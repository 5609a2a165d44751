package placement

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// recall makes a plan of what is left of the last one. A search is bounded, so after a slight change it may miss a plan that still fits:
// the standing answer's, or one whose first moves have ended.
func (a *Allocator) recall(goals []Goal, l Leeway) Plan {
	steps := l.last
	p := a.follow(steps, goals, l, nil)
	var relax []cluster.RuleKind
	if p.curable() && len(l.Relax) > 0 { // only for those that have found no other node
		rest := slices.DeleteFunc(slices.Clone(steps), func(s scheduler.Step) bool { return cmp.Or(p.Steps[s.Container].To, s.To) != s.To })
		if bent := a.follow(rest, goals, l, l.Relax); bent.beats(p, goals) {
			p, steps, relax = bent, rest, l.Relax
		}
	}
	served := map[string]bool{"": true} // room is made only for a goal that starts where the plan has it
	for _, s := range steps {
		if s.RoomFor == "" && p.Steps[s.Container].To == s.To && slices.ContainsFunc(goals, func(g Goal) bool { return g.CTID == s.Container && !g.Idle }) {
			served[s.Container] = true
		}
	}
	if useful := slices.DeleteFunc(slices.Clone(steps), func(s scheduler.Step) bool { return !served[s.RoomFor] }); len(useful) < len(steps) {
		if lean := a.follow(useful, goals, l, relax); !p.beats(lean, goals) {
			return lean
		}
	}
	return p
}

// keep makes p the last plan for the goals' nodes. The old one's other steps stay: a move may fail, and a container may become a goal later.
func (a *Allocator) keep(p Plan, goals []Goal) {
	dead := a.deadNodes(goals)
	steps := a.keptSteps(p.inOrder(goals), dead)
	for _, node := range dead {
		a.keepPlan(node, steps)
	}
}

func (a *Allocator) deadNodes(goals []Goal) (dead []string) {
	for _, g := range goals {
		if c, _ := a.model.Container(g.CTID); a.hosts[c.Node].State != cluster.NodeOnline && !slices.Contains(dead, c.Node) {
			dead = append(dead, c.Node)
		}
	}
	return dead
}

// inOrder lists the moves that make room, and then those of the goals.
func (p Plan) inOrder(goals []Goal) []scheduler.Step {
	steps := slices.Clone(p.Room)
	for _, g := range goals {
		if s, placed := p.Steps[g.CTID]; placed && !g.Idle {
			steps = append(steps, s)
		}
	}
	return steps
}

func (s *shared) keepPlan(node string, steps []scheduler.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.plans[node] = steps; len(steps) == 0 {
		delete(s.plans, node)
	}
}

// keptSteps adds the plans of some nodes to steps. No container gets a second one.
func (s *shared) keptSteps(steps []scheduler.Step, nodes []string) []scheduler.Step {
	s.mu.Lock()
	defer s.mu.Unlock()
	moved := map[string]bool{}
	for _, step := range steps {
		moved[step.Container] = true
	}
	for _, node := range nodes {
		for _, step := range s.plans[node] {
			if !moved[step.Container] {
				steps, moved[step.Container] = append(steps, step), true
			}
		}
	}
	return steps
}

// follow makes a plan of those steps that are still to do and can be done. A goal that its step no longer fits looks for any node.
func (a *Allocator) follow(steps []scheduler.Step, goals []Goal, l Leeway, relax []cluster.RuleKind) Plan {
	wanted, staying, roomFor := map[string]Goal{}, a.staying(l), map[string]string{}
	for _, g := range goals {
		wanted[g.CTID] = g
	}
	var moves []scheduler.Goal
	for _, s := range steps {
		c, _ := a.model.Container(s.Container)
		switch g, goal := wanted[s.Container]; {
		case c.Node != s.From:
		case goal:
			moves = append(moves, scheduler.Goal{ID: g.CTID, To: cmp.Or(g.To, s.To), How: g.How})
		case s.RoomFor == "" || staying[c.ID] || a.hosts[c.Node].State != cluster.NodeOnline:
		case c.Fixed == "":
			moves, roomFor[c.ID] = append(moves, scheduler.Goal{ID: c.ID, To: s.To, How: scheduler.Live}), s.RoomFor
		case c.Yields:
			moves, roomFor[c.ID] = append(moves, scheduler.Goal{ID: c.ID, To: s.To, How: c.Leaves}), s.RoomFor
		}
	}
	found := scheduler.Relocate(a.model, moves, scheduler.Latitude{Relax: relax})
	for i, s := range found.Steps {
		if found.Steps[i].RoomFor = roomFor[s.Container]; roomFor[s.Container] != "" && len(s.Relaxed) > 0 {
			return Plan{}
		}
	}
	return a.complete(found.Steps, goals, l)
}
