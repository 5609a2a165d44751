package placement

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// Goal is a container that needs another node.
type Goal struct {
	CTID     string
	To       string // the only node that it can go to; empty: any
	How      scheduler.Departure
	Priority int
	Exclude  map[string]string // see [Request]
	// Idle: it is only asked about, and takes no room.
	Idle bool
}

// Leeway says how hard a plan is looked for.
type Leeway struct {
	// Search: where containers do not fit one after the other, pack them tightly, move others aside and break the rules in Relax.
	Search bool
	Relax  []cluster.RuleKind
	Keep   map[string]bool // containers that make no room
	Stay   bool            // none does
	// Starts is how many more each node starts at once. Others are preferred to one without any. nil: no limit.
	Starts func(node string) int

	quick   bool // any fair node will do
	explain bool // fill in Others and the causes

	earlier [][]scheduler.Step // see [Allocator.recall]
}

// Plan says where containers go that lose their node.
type Plan struct {
	Steps map[string]scheduler.Step // by CTID
	Stuck map[string]Stuck          // likewise
	Room  []scheduler.Step          // the moves of other containers that have to come first
	// Waits: it counts on those, or on migrations that are open.
	Waits bool
	// Others are all nodes that would take a container when its turn has come, if the cluster is small.
	Others map[string][]string

	tight    int  // how many were stuck before any search
	improved bool // it is better than one by one
}

// Stuck says why a container finds no node.
type Stuck struct {
	Err   error
	Cause cluster.StuckCause

	explained bool // Cause is known, and so is
	curable   bool // whether a search may help
}

// fewNodes is up to how many nodes a quick placement looks at all, and how many it samples of more.
const fewNodes = 32

// PlanLoss plans for containers whose nodes are dead, in their order. It reserves nothing.
func (tx *Txn) PlanLoss(goals []Goal, l Leeway) Plan {
	tx.Nodes().Watch()
	tx.a.measureFree()
	if !l.Search {
		return tx.a.planLoss(goals, l)
	}
	l.earlier = tx.a.earlierPlans(tx.a.deadNodes(goals))
	p := tx.a.planLoss(goals, l)
	if p.improved {
		tx.a.keepRecent(p.inOrder(goals))
	}
	return p
}

// planLoss is the one planner of failovers, and of the standing answer about them. Containers with a higher priority come first.
func (a *Allocator) planLoss(goals []Goal, l Leeway) Plan {
	p := a.oneByOne(goals, l)
	if l.Starts != nil && p.tight > 0 {
		l.Starts = nil
		p = a.oneByOne(goals, l)
	}
	if !l.Search || !p.curable() {
		return p
	}
	best := a.improve(goals, p, l)
	t := trial{model: a.model}
	defer t.undo()
	kept, rest := map[string]scheduler.Step{}, slices.Clone(goals)
	for _, ctid := range a.delayed(goals, p, best, l) {
		kept[ctid], rest = p.Steps[ctid], slices.DeleteFunc(rest, func(g Goal) bool { return g.CTID == ctid })
		t.move(ctid, p.Steps[ctid].To)
	}
	if len(kept) > 0 {
		best = a.planLoss(rest, l)
		best.tight = p.tight
		maps.Copy(best.Steps, kept)
	}
	return best
}

// improve looks for a better plan than p, in which some are stuck.
func (a *Allocator) improve(goals []Goal, p Plan, l Leeway) Plan {
	consider := func(other Plan) {
		if other.tight, other.improved = p.tight, true; other.beats(p, goals) {
			p = other
		}
	}
	settled := a.settle(goals)
	defer settled.undo()
	if len(settled.before) > 0 {
		later := a.oneByOne(goals, l)
		later.Waits = true
		consider(later)
	}
	afterMoves := func(found Plan) {
		found.Waits = len(found.Room)+len(settled.before) > 0
		consider(found)
	}
	if p.curable() {
		afterMoves(a.search(goals, p, l))
	}
	if p.curable() && len(l.earlier) > 0 {
		afterMoves(a.recall(goals, l))
	}
	return p
}

// delayed lists the containers that first starts at once, and that best has wait for moves for the sake of lesser ones. Those may fail.
func (a *Allocator) delayed(goals []Goal, first, best Plan, l Leeway) (ctids []string) {
	t := trial{model: a.model}
	defer t.undo()
	gains := slices.IndexFunc(goals, func(g Goal) bool { return !g.Idle && first.Steps[g.CTID].To == "" && best.Steps[g.CTID].To != "" })
	if gains < 0 || !best.Waits {
		return nil
	}
	for _, g := range goals {
		if _, placed := first.Steps[g.CTID]; !placed || g.Idle || g.Priority <= goals[gains].Priority {
			continue
		}
		c, _ := a.model.Container(g.CTID)
		if to := best.Steps[g.CTID].To; to != "" && a.model.Check(a.requestOf(c, g, l), to) == nil {
			t.move(g.CTID, to)
		} else {
			ctids = append(ctids, g.CTID)
		}
	}
	return ctids
}

func (p Plan) curable() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.Stuck)), func(s Stuck) bool { return s.curable })
}

// beats compares how many of the highest priority are placed, and then of the next.
func (p Plan) beats(o Plan, goals []Goal) bool {
	more := map[int]int{}
	for _, g := range goals {
		_, mine := p.Steps[g.CTID]
		if _, theirs := o.Steps[g.CTID]; mine && !theirs && !g.Idle {
			more[g.Priority]++
		} else if theirs && !mine && !g.Idle {
			more[g.Priority]--
		}
	}
	for _, priority := range slices.Backward(slices.Sorted(maps.Keys(more))) {
		if more[priority] != 0 {
			return more[priority] > 0
		}
	}
	return false
}

// trial changes the model until undo is called.
type trial struct {
	model  *scheduler.Model
	before []scheduler.Container
}

func (t *trial) change(id string, edit func(*scheduler.Container)) {
	if c, ok := t.model.Container(id); ok {
		t.before = append(t.before, c)
		edit(&c)
		t.model.SetContainer(c)
	}
}

// move puts a container on a node, where it makes no room for others.
func (t *trial) move(id, to string) {
	t.change(id, func(c *scheduler.Container) { c.Node, c.Fixed, c.Yields = to, "has just moved", false })
}

func (t *trial) undo() {
	for _, c := range slices.Backward(t.before) {
		t.model.SetContainer(c)
	}
}

// settle takes the open migrations for done, but for those of the goals.
func (a *Allocator) settle(goals []Goal) *trial {
	t := &trial{model: a.model}
	for _, id := range slices.Sorted(maps.Keys(a.open)) {
		m := a.open[id]
		if m.Rehearse || m.Phase == cluster.PhaseAborting || slices.ContainsFunc(goals, func(g Goal) bool { return g.CTID == m.CTID }) ||
			a.hosts[m.Source].State != cluster.NodeOnline || a.hosts[m.Target].State != cluster.NodeOnline {
			continue
		}
		for _, r := range scheduler.ReservationsOf(m, cluster.Container{}) {
			if had, ok := a.model.Container(r.ID); ok {
				t.before = append(t.before, had)
				a.model.RemoveContainer(r.ID)
			}
		}
		t.move(m.CTID, m.Target)
	}
	return t
}

// oneByOne places each container as a creation would.
func (a *Allocator) oneByOne(goals []Goal, l Leeway) Plan {
	p := Plan{Steps: make(map[string]scheduler.Step, len(goals)), Stuck: map[string]Stuck{}, Others: map[string][]string{}}
	t := trial{model: a.model}
	defer t.undo()
	begun, busy := map[string]int{}, map[string]string{}
	var last refused
	for _, g := range goals {
		c, _ := a.model.Container(g.CTID)
		q := a.requestOf(c, g, l)
		if len(a.hosts) > fewNodes && last.covers(c, g, q) {
			if p.Stuck[g.CTID] = last.Stuck; !g.Idle {
				p.tight++
			}
			continue
		}
		asked := q
		to, err := a.find(q, g.To)
		if err != nil && g.How == scheduler.LiveOrCold {
			q.Cold = true
			to, err = a.find(q, g.To)
		}
		for first := to; err == nil && g.To == "" && l.Starts != nil && begun[to] >= l.Starts(to); {
			busy[to] = "busy"
			elsewhere := q
			elsewhere.Refuse = maps.Clone(busy)
			maps.Copy(elsewhere.Refuse, q.Refuse)
			if to, _ = a.model.Place(elsewhere); to == "" {
				to = first
				break
			}
		}
		if err != nil {
			last = refused{a.stuck(c, g, q, err, l), g, asked, c.Node}
			if p.Stuck[g.CTID] = last.Stuck; !g.Idle {
				p.tight++
			}
			continue
		}
		p.Steps[g.CTID] = scheduler.Step{Container: g.CTID, From: c.Node, To: to, Cold: q.Cold}
		if l.explain && g.To == "" && g.How == scheduler.Cold && len(a.hosts) <= fewNodes {
			p.Others[g.CTID] = a.model.Eligible(q)
		}
		if !g.Idle {
			begun[to]++
			t.move(g.CTID, to)
		}
	}
	return p
}

// refused is a request that no node took. To say why takes a look at each, which a large cluster spares the requests that are like it.
type refused struct {
	Stuck
	goal Goal
	q    scheduler.Request
	from string
}

func (r refused) covers(c scheduler.Container, g Goal, q scheduler.Request) bool {
	if r.Err == nil || c.Node != r.from || g.To != r.goal.To || g.How != r.goal.How || g.Idle != r.goal.Idle || len(c.Standby) > 0 {
		return false
	}
	anySize := r.explained && r.Cause != cluster.StuckByRoom
	larger := r.q.Need.Sub(q.Need) == cluster.Resources{} && q.Load.Memory >= r.q.Load.Memory
	q.ID, q.Need, q.Load = r.q.ID, r.q.Need, r.q.Load
	return (anySize || larger) && reflect.DeepEqual(q, r.q)
}

func (a *Allocator) requestOf(c scheduler.Container, g Goal, l Leeway) scheduler.Request {
	q := scheduler.Request{ID: c.ID, Cold: g.How == scheduler.Cold, Need: c.Need, Load: c.Load, Rules: c.Rules, Networks: c.Networks, Requires: c.Requires, Refuse: g.Exclude,
		Storage: cluster.Storage{Name: c.Storage, ID: cluster.NodeInfo{Storage: a.hosts[c.Node].Storage}.StorageID(c.Storage)}}
	if l.quick {
		q.Sample = fewNodes
	}
	return q
}

// find chooses a node, or checks the one that is named.
func (a *Allocator) find(q scheduler.Request, node string) (string, error) {
	if node != "" {
		return node, a.model.Check(q, node)
	}
	return a.model.Place(q)
}

// stuck finds out what a refused request would have to do without.
func (a *Allocator) stuck(c scheduler.Container, g Goal, q scheduler.Request, err error, l Leeway) Stuck {
	s := Stuck{Err: refusal(err), Cause: cluster.StuckByNodes}
	passes := func() bool {
		_, err := a.find(q, g.To)
		return err == nil
	}
	if s.explained = l.Search || l.explain; !s.explained {
		return s
	}
	if q.Need, q.Load = (cluster.Resources{}), (scheduler.Load{}); passes() {
		s.Cause, s.curable = cluster.StuckByRoom, !g.Idle
		return s
	}
	q.Rules = q.Rules.Without(l.Relax)
	q.Rules.Affinity, q.Rules.AntiAffinity = nil, nil // others may move for those
	s.curable = !g.Idle && passes()
	if q.Rules.Constraints = nil; s.curable || passes() {
		s.Cause = cluster.StuckByRules
		return s
	}
	q.Cold = true
	if to, err := a.find(q, g.To); err == nil {
		from, _ := a.at.Nodes().Get(c.Node)
		target, _ := a.at.Nodes().Get(to)
		if s.Cause = cluster.StuckByKernel; cluster.CPUsDiffer(from, target) {
			s.Cause = cluster.StuckByCPU
		}
		s.Err = because(s.Err, cluster.Incompatible(from, target))
	}
	return s
}

// search has the planner of evacuations place as many as the free room could hold at all. first is the plan without a search.
func (a *Allocator) search(goals []Goal, first Plan, l Leeway) Plan {
	t := trial{model: a.model}
	defer t.undo()
	var wanted []Goal
	free, hope := a.freeRoom(), false
	for _, g := range goals {
		s, stuck := first.Stuck[g.CTID]
		if c, _ := a.model.Container(g.CTID); !g.Idle && (!stuck || s.curable) && free.take(amountOf(c)) {
			wanted, hope = append(wanted, g), hope || stuck
			t.change(g.CTID, func(c *scheduler.Container) { c.Avoid = slices.Sorted(maps.Keys(g.Exclude)) })
		}
	}
	if !hope {
		return first
	}
	found := a.relocate(wanted, l)
	if i := slices.IndexFunc(wanted, func(g Goal) bool {
		return slices.ContainsFunc(found.Stuck, func(s scheduler.Stuck) bool { return s.Container == g.CTID })
	}); i >= 0 && wanted[len(wanted)-1].Priority < wanted[i].Priority { // lesser ones may have taken its room
		least := wanted[i].Priority
		found = a.relocate(slices.DeleteFunc(wanted, func(g Goal) bool { return g.Priority < least }), l)
	}
	return a.complete(found.Steps, goals, l)
}

// complete makes a plan of some steps, and places the other goals in the room that they leave.
func (a *Allocator) complete(steps []scheduler.Step, goals []Goal, l Leeway) Plan {
	t := trial{model: a.model}
	defer t.undo()
	placed := map[string]scheduler.Step{}
	var room []scheduler.Step
	for _, s := range steps {
		if t.move(s.Container, s.To); s.RoomFor != "" {
			room = append(room, s)
		} else {
			placed[s.Container] = s
		}
	}
	p := a.oneByOne(slices.DeleteFunc(slices.Clone(goals), func(g Goal) bool { return placed[g.CTID].To != "" }), l)
	maps.Copy(p.Steps, placed)
	p.Room = room
	return p
}

func (a *Allocator) relocate(goals []Goal, l Leeway) scheduler.Relocation {
	all := make([]scheduler.Goal, len(goals))
	for i, g := range goals {
		all[i] = scheduler.Goal{ID: g.CTID, To: g.To, How: g.How}
	}
	return scheduler.Relocate(a.model, all, scheduler.Latitude{MakeRoom: !l.Stay && a.at.FormatInForce() >= cluster.Format5, MoveGroups: true, Relax: l.Relax, Keep: a.staying(l)})
}

// staying lists containers that make no room.
func (a *Allocator) staying(l Leeway) map[string]bool {
	keep := maps.Clone(a.planned.ctids)
	for ctid, cl := range a.taken.by {
		if l.Keep[ctid] || len(a.LastCheck(ctid, cl.runGen).Blockers) > 0 {
			keep[ctid] = true
		}
	}
	return keep
}

// amount is promised CPU and memory, and memory in use.
type amount [3]float64

func amountOf(c scheduler.Container) amount {
	return amount{float64(c.Need.CPUMilli), float64(c.Need.MemoryBytes), c.Load.Memory}
}

func (x amount) add(y amount, sign float64) amount {
	return amount{x[0] + sign*y[0], x[1] + sign*y[1], x[2] + sign*y[2]}
}

// take subtracts y, if there is so much.
func (x *amount) take(y amount) bool {
	left := x.add(y, -1)
	if min(left[0], left[1], left[2]) < 0 {
		return false
	}
	*x = left
	return true
}

// freeRoom is at least what the nodes in service have left together. A search for more would only fail slowly.
func (a *Allocator) freeRoom() (sum amount) {
	used := map[string]amount{}
	for ctid := range a.taken.by {
		c, _ := a.model.Container(ctid)
		used[c.Node] = used[c.Node].add(amountOf(c), 1)
	}
	for name, n := range a.hosts {
		if n.State != cluster.NodeOnline || n.Cordoned || n.Draining {
			continue
		}
		has := amount{float64(n.Capacity.CPUMilli) * max(cmp.Or(a.overcommit, scheduler.DefaultCPUOvercommit), 1), float64(n.Capacity.MemoryBytes),
			cluster.MemoryCeiling*n.Full.Memory - n.Load.Memory}
		for r, left := range has.add(used[name], -1) {
			sum[r] += max(left, 0)
		}
	}
	return sum
}
