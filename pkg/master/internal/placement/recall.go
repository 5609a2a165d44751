package placement

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

const (
	// recentPlans is how many plans of failovers are kept beside those of the standing answer.
	recentPlans = 4
	// maxWeighed is for how many goals of a kept plan it is tried whether their room is needed. That is done under the allocator's lock.
	maxWeighed = 16
)

// recall makes the best of what is left of earlier plans. A search is bounded, so after a slight change it may miss a plan that still
// fits: the standing answer's, or one whose first moves have ended.
func (a *Allocator) recall(goals []Goal, l Leeway) (best Plan) {
	for _, steps := range l.earlier {
		if p := a.withNeededRoom(steps, goals, l); p.preferredTo(best, goals) {
			best = p
		}
	}
	return best
}

// withNeededRoom follows a plan, and chooses for which goals its room is made: moves that nobody needs may block those that are needed. It
// adds one goal's after the other. If all together do better, since one's moves serve another, it takes them away one after the other.
func (a *Allocator) withNeededRoom(steps []scheduler.Step, goals []Goal, l Leeway) Plan {
	var owners []string
	for _, s := range steps {
		if c, _ := a.model.Container(s.Container); s.RoomFor != "" && c.Node == s.From && !slices.Contains(owners, s.RoomFor) {
			owners = append(owners, s.RoomFor)
		}
	}
	dropped := map[string]bool{}
	attempt := func() Plan {
		return a.followOrRelax(slices.DeleteFunc(slices.Clone(steps), func(s scheduler.Step) bool { return dropped[s.RoomFor] }), goals, l)
	}
	weigh := func(p Plan) Plan {
		for _, owner := range owners[:min(len(owners), maxWeighed)] {
			dropped[owner] = !dropped[owner]
			if other := attempt(); other.preferredTo(p, goals) {
				p = other
			} else {
				dropped[owner] = !dropped[owner]
			}
		}
		return p
	}
	whole := attempt()
	for _, owner := range owners {
		dropped[owner] = true
	}
	if lean := weigh(attempt()); !whole.preferredTo(lean, goals) {
		return lean
	}
	clear(dropped)
	return weigh(whole)
}

// followOrRelax is [Allocator.follow], in which only those goals break a rule that find no other node.
func (a *Allocator) followOrRelax(steps []scheduler.Step, goals []Goal, l Leeway) Plan {
	p := a.follow(steps, goals, l, nil)
	if p.curable() && len(l.Relax) > 0 {
		rest := slices.DeleteFunc(slices.Clone(steps), func(s scheduler.Step) bool { return cmp.Or(p.Steps[s.Container].To, s.To) != s.To })
		if bent := a.follow(rest, goals, l, l.Relax); bent.beats(p, goals) {
			return bent
		}
	}
	return p
}

// preferredTo compares what is placed, then how many break a rule, then how many others move.
func (p Plan) preferredTo(o Plan, goals []Goal) bool {
	return p.beats(o, goals) || !o.beats(p, goals) && cmp.Or(p.relaxed()-o.relaxed(), len(p.Room)-len(o.Room)) < 0
}

func (p Plan) relaxed() (count int) {
	for _, s := range p.Steps {
		count += min(1, len(s.Relaxed))
	}
	return count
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

// keepAnswer keeps the standing answer's plan for a node's death.
func (s *shared) keepAnswer(node string, steps []scheduler.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.plans[node] = steps; len(steps) == 0 {
		delete(s.plans, node)
	}
}

// keepRecent makes a failover's plan the newest, or the kept one that it is a part of: a move may fail, and is then needed again.
func (s *shared) keepRecent(steps []scheduler.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, kept := range s.recent {
		way := map[string][2]string{}
		for _, step := range kept {
			way[step.Container] = [2]string{step.From, step.To}
		}
		if !slices.ContainsFunc(steps, func(step scheduler.Step) bool { return way[step.Container] != [2]string{step.From, step.To} }) {
			steps, s.recent = kept, slices.Delete(s.recent, i, i+1)
			break
		}
	}
	s.recent = slices.Insert(s.recent[:min(len(s.recent), recentPlans-1)], 0, steps)
}

// earlierPlans lists the kept plans for some dead nodes. They are alternatives: mixed, they would make room twice. Each has the standing
// answer's steps for the nodes that it does not know of, and the last has only those.
func (s *shared) earlierPlans(dead []string) (plans [][]scheduler.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kept := range append(slices.Clone(s.recent), nil) {
		moved, left := map[string]bool{}, map[string]bool{}
		for _, step := range kept {
			moved[step.Container], left[step.From] = true, left[step.From] || step.RoomFor == ""
		}
		if kept != nil && !slices.ContainsFunc(dead, func(node string) bool { return left[node] }) {
			continue
		}
		steps := slices.Clone(kept)
		for _, node := range dead {
			for _, step := range s.plans[node] {
				if !left[node] && !moved[step.Container] {
					steps, moved[step.Container] = append(steps, step), true
				}
			}
		}
		if len(steps) > 0 {
			plans = append(plans, steps)
		}
	}
	return plans
}

// follow makes a plan of those steps that are still to do and can be done. A goal that its step no longer fits looks for any node. Only
// goals break the rules in relax.
func (a *Allocator) follow(steps []scheduler.Step, goals []Goal, l Leeway, relax []cluster.RuleKind) Plan {
	wanted, staying, roomFor := map[string]Goal{}, a.staying(l), map[string]string{}
	for _, g := range goals {
		wanted[g.CTID] = g
	}
	var moves []scheduler.Goal
	for _, s := range steps {
		c, _ := a.model.Container(s.Container)
		switch g, goal := wanted[s.Container]; {
		case c.Node != s.From || g.Idle:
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
			return a.follow(slices.DeleteFunc(slices.Clone(steps), func(o scheduler.Step) bool { return o.Container == s.Container }), goals, l, relax)
		}
	}
	return a.complete(found.Steps, goals, l)
}
