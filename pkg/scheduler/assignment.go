package scheduler

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// assignment is a relocation in the making. Its search lifts containers off their nodes and sets them down one by one, with backtracking.
// A node that lacks room, or has a container that a rule forbids, is tried with each such container lifted in turn. So only
// containers that are in the way are ever moved, and every assignment within the number of extra moves is reached.
type assignment struct {
	Model // shares all but the core's state with the caller's model
	Latitude
	before  *core
	home    []int32
	lifts   []int             // the numbers of extra moves to try for a unit
	members map[int32][]int32 // by group; made on first use
	repairs *int              // work left for failed attempts, shared by all forks

	held   map[int32]bool  // must not be lifted: the goals, and what has moved
	landed map[int32]int64 // by node: bytes of disk that the moves bring
	moves  []move          // in an order in which each fits

	attempt
}

// attempt holds for one search.
type attempt struct {
	concession
	tight bool // the fullest node first, not the best
	work  int  // left
	// wanting: the search has run out of extra moves or of work somewhere, so its failure proves nothing about more.
	wanting bool
	first   int  // of its moves
	anyhow  bool // no order is needed

	roomiest map[int32]int32 // by selector: see [assignment.stranded]
}

// option is a node for an item.
type option struct {
	node int32
	cold bool
	harm int // 1 for each kind of rule that it breaks, stopHarm if it stops a container
}

const stopHarm = 1 << 12

type move struct {
	item
	option
}

func newAssignment(m *Model, goals []Goal, l Latitude) *assignment {
	a := &assignment{Model: *m, Latitude: l, before: &m.core, home: m.at, lifts: []int{0}, members: map[int32][]int32{}, repairs: new(repairWork),
		held: map[int32]bool{}, landed: map[int32]int64{}}
	if l.MakeRoom {
		a.lifts = unitLifts
	}
	for _, g := range goals {
		if i, ok := m.ctIndex[g.ID]; ok {
			a.held[i] = true
		}
	}
	a = a.fork()
	a.resum()
	return a
}

func (a *assignment) fork() *assignment {
	f := *a
	f.core, f.held, f.landed, f.moves = *a.core.fork(), maps.Clone(a.held), maps.Clone(a.landed), slices.Clone(a.moves)
	return &f
}

func (a *assignment) lift(i int32) { a.set(i, -1) }

// set puts container i on node n; -1: on none.
func (a *assignment) set(i, n int32) {
	if a.at[i] >= 0 {
		a.put(i, a.at[i], -1)
	}
	if a.at[i] = n; n >= 0 {
		a.put(i, n, 1)
	}
}

// lookWork is the work of choosing among all nodes once.
func (a *assignment) lookWork() int { return len(a.nodes) + 20 }

// try moves all items with at most so many extra moves, or changes nothing.
func (a *assignment) try(items []item, t attempt, lifts int) bool {
	a.attempt, a.first, a.roomiest = t, len(a.moves), map[int32]int32{}
	var todo *stack
	was := make([]int32, len(items))
	for k, it := range slices.Backward(items) {
		was[k], todo = a.at[it.i], a.push(todo, it)
		a.lift(it.i)
	}
	if (todo == nil || todo.sum.within(a.totalFree(room{}))) && a.place(todo, lifts, nil) {
		return true
	}
	for k, it := range items {
		a.set(it.i, was[k])
	}
	return false
}

// possible tells whether a unit, which is lifted, might be placed if it were the only one.
func (a *assignment) possible(u unit, c concession, lifts int) bool {
	if *a.repairs <= 0 {
		return true
	}
	f, work := a.fork(), a.unitWork(u)
	ok := f.try(u, attempt{concession: c, tight: true, work: work, anyhow: true}, lifts)
	*a.repairs -= work - f.work + len(a.at)/8
	return ok || f.work <= 0
}

// stack is the items that still need a node.
type stack struct {
	item
	next       *stack
	sum, least room // of this and all below
}

func (a *assignment) push(s *stack, it item) *stack {
	top := &stack{item: it, next: s, sum: a.leastNeed(it.i), least: a.leastNeed(it.i)}
	if s != nil {
		top.sum = top.sum.add(s.sum)
		for r := range top.least {
			top.least[r] = min(top.least[r], s.least[r])
		}
	}
	return top
}

func (r room) add(o room) room { return room{r[0] + o[0], r[1] + o[1], r[2] + o[2], r[3] + o[3]} }

func (r room) within(o room) bool {
	return r[0] <= o[0] && r[1] <= o[1] && r[2] <= o[2] && r[inUse] <= max(o[inUse], 0)
}

// totalFree sums what is free on the open nodes. Unless least is zero, it leaves out those that lack room for it.
func (a *assignment) totalFree(least room) (sum room) {
	for n, free := range a.free {
		if a.flags[n]&nodeOpen != 0 && (least == room{} || least.within(free)) {
			for r := range sum {
				sum[r] = min(sum[r]+max(free[r], 0), math.MaxInt64/2)
			}
		}
	}
	return sum
}

// place finds nodes for all of todo. Its first item is not tried on the nodes in failed, where its twin has led nowhere.
func (a *assignment) place(todo *stack, lifts int, failed []int32) bool {
	if todo == nil {
		return a.anyhow || a.order()
	}
	if a.work -= a.lookWork(); lifts == 0 && !todo.sum.within(a.totalFree(todo.least)) {
		a.wanting = true
		return false
	}
	for _, o := range a.options(todo.item, lifts) {
		if a.work <= 0 {
			a.wanting = true
			return false
		}
		if slices.Contains(failed, o.node) {
			continue
		}
		if a.enter(move{todo.item, o}, todo.next, lifts, failed) {
			return true
		}
		failed = append(slices.Clip(failed), o.node)
	}
	return false
}

// enter clears the way for a move, makes it, and places the rest.
func (a *assignment) enter(mv move, rest *stack, lifts int, failed []int32) bool {
	g, crowded := a.obstacle(mv.item, mv.node, a.concession)
	if !crowded {
		if rest == nil || !a.twins(mv.item, rest.item) {
			failed = nil
		}
		a.set(mv.i, mv.node)
		a.landed[mv.node] += a.brings(mv.i, mv.node)
		if a.moves = append(a.moves, mv); a.place(rest, lifts, failed) {
			return true
		}
		a.moves = a.moves[:len(a.moves)-1]
		a.landed[mv.node] -= a.brings(mv.i, mv.node)
		a.lift(mv.i)
		return false
	}
	// One that was lifted in vain stays held while the next are tried: all sets that include it have been seen.
	var tried []int32
	defer func() {
		for _, j := range tried {
			delete(a.held, j)
		}
	}()
	for _, j := range a.inTheWay(mv, g, lifts) {
		if a.work <= 0 {
			break
		}
		how := Live
		if a.cts[j].Fixed != "" {
			how = a.cts[j].Leaves
		}
		a.lift(j)
		if a.held[j] = true; a.enter(mv, a.push(rest, item{j, -1, how, mv.goal}), lifts-1, nil) {
			return true
		}
		a.set(j, a.home[j])
		tried = append(tried, j)
	}
	return false
}

// twins tells whether two goals could trade places in any plan. No two use just the same memory, so there they need only be close.
func (a *assignment) twins(x, y item) bool {
	p, q := &a.need[x.i], &a.need[y.i]
	return !x.extra() && !y.extra() && x.to == y.to && x.how == y.how && a.home[x.i] == a.home[y.i] && a.sel[x.i] == a.sel[y.i] &&
		slices.Equal(p.promised(), q.promised()) && max(p[inUse]-q[inUse], q[inUse]-p[inUse]) <= p[1]/16 &&
		a.diskUsed(x.i) == a.diskUsed(y.i) && slices.Equal(a.member[x.i], a.member[y.i]) &&
		slices.Equal(a.standbyOf(x.i), a.standbyOf(y.i))
}

func (a *assignment) diskUsed(i int32) int64 { return int64(min(a.cts[i].DiskUsed, maxNeed)) }

// brings is how many bytes of node n's disk a move of container i fills.
func (a *assignment) brings(i, n int32) int64 {
	if a.hasStandby(i, n) {
		return 0
	}
	return a.diskUsed(i)
}

// admits applies the filters that no other container's move can change.
func (a *assignment) admits(it item, n int32, c concession) (o option, ok bool) {
	from := a.home[it.i]
	if a.flags[n]&nodeOpen == 0 || n == from || it.to >= 0 && it.to != n || it.how == Stays || !a.need[it.i].within(a.limit[n]) {
		return o, false
	}
	o = option{node: n, cold: it.how == Cold}
	if bad := reason(a.bad[a.sel[it.i]][n]); bad == refusedConstraint && !it.extra() && c.relaxes(cluster.RuleConstraint) {
		o.harm++
	} else if bad != 0 {
		return o, false
	}
	if from < 0 {
		return o, true
	}
	if it.how == LiveOrCold && c.stop && !a.compatible(from, n, false) {
		o.cold, o.harm = true, o.harm+stopHarm
	}
	return o, a.compatible(from, n, o.cold) && a.lands(a.sel[it.i], a.needOn(it.i, n)[2]+a.landed[n], n)
}

// options lists the nodes for a lifted item, the most promising first.
func (a *assignment) options(it item, lifts int) []option {
	type scored struct {
		option
		key [7]float64
	}
	var q query
	if !a.tight {
		q = a.moving(it.i, a.home[it.i], false)
	}
	all := make([]scored, 0, min(len(a.nodes), 16))
	for n := range int32(len(a.nodes)) {
		o, ok := a.admits(it, n, a.concession)
		if !ok {
			continue
		}
		_, crowded := a.obstacle(it, n, a.concession)
		if crowded && lifts == 0 {
			a.wanting = true
			continue
		}
		if g, _ := a.obstacle(it, n, concession{}); g != 0 && !crowded {
			o.harm++
		}
		s := scored{option: o, key: [7]float64{1: float64(o.harm), 2: float64(a.Rank[a.nodes[n].Name])}}
		if a.hasStandby(it.i, n) { // before any rank: two moves of the difference cost less than one of the whole
			s.key[2] = math.Inf(-1)
		}
		switch {
		case crowded:
			s.key[0], s.key[3] = 1, -a.slack(it.i, n)
		case a.tight:
			s.key[3] = a.slack(it.i, n)
		default:
			uneven, heat, spread := a.cost(&q, n)
			// Rounded, since the sums depend on the order in which the model was built.
			s.key[3], s.key[4], s.key[5], s.key[6] = float64(uneven), math.Round(heat/same), float64(a.misses(q.sel, n)), math.Round(spread/same)
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(x, y scored) int {
		if d := slices.Compare(x.key[:], y.key[:]); d != 0 {
			return d
		}
		return cmp.Compare(a.nodes[x.node].Name, a.nodes[y.node].Name)
	})
	out := make([]option, len(all))
	for k, s := range all {
		out[k] = s.option
	}
	return out
}

// slack is the share of node n that container i would leave free, in the resource where it is least.
func (a *assignment) slack(i, n int32) float64 {
	least := math.Inf(1)
	for r, need := range a.needOn(i, n) {
		least = min(least, float64(a.free[n][r]-need)/float64(max(a.limit[n][r], 1)))
	}
	return least
}

// obstacle tells whether other containers keep a lifted item off node n, and by which group's rule; 0: by the room that they take.
func (a *assignment) obstacle(it item, n int32, c concession) (g int32, crowded bool) {
	for _, g := range a.member[it.i] {
		domain := a.domain[a.groups[g].key]
		there := a.count.get(g, domain[n])
		switch a.groups[g].kind {
		case apart:
			if from := a.home[it.i]; from >= 0 && domain[from] == domain[n] {
				there -= a.before.count.get(g, domain[n]) - 1 // it stays in its domain, with those that it had beside it
			}
			if there > 0 && (it.extra() || !c.relaxes(cluster.RuleAntiAffinity)) {
				return g, true
			}
		case together:
			if there == 0 && a.count.get(g, anywhere) > 0 && (it.extra() || !c.relaxes(cluster.RuleAffinity)) {
				return g, true
			}
		}
	}
	return 0, !a.needOn(it.i, n).within(a.free[n])
}

// inTheWay lists containers of which one at least must be lifted for a move; nil if so many lifts cannot clear its way.
func (a *assignment) inTheWay(mv move, g int32, lifts int) []int32 {
	if g == 0 {
		return a.neighbours(mv, lifts)
	}
	var all []int32
	domain := a.domain[a.groups[g].key]
	for _, j := range a.membersOf(g) {
		n := a.at[j]
		if n >= 0 && (a.groups[g].kind == apart && domain[n] == domain[mv.node] || a.groups[g].kind == together && a.flags[n]&nodeLeave == 0) {
			all = append(all, j)
		}
	}
	a.work -= len(all)
	if slices.ContainsFunc(all, func(j int32) bool { return !a.yields(j) }) {
		return nil
	}
	if len(all) > lifts {
		a.wanting = true
		return nil
	}
	return all[:1] // all of them have to go
}

// neighbours lists the containers that could make room on a move's node: first the smallest that is enough alone, then the largest.
// Those that would need room themselves come last: each begins a search of its own, which can use up all the work.
func (a *assignment) neighbours(mv move, lifts int) (out []int32) {
	var lack, most, sum room
	scarce := 0
	for r, need := range a.needOn(mv.i, mv.node) {
		if r == inUse && need == 0 {
			continue
		}
		if lack[r] = need - a.free[mv.node][r]; lack[r] > 0 && lack[1] <= 0 || r == 1 && lack[r] > 0 {
			scarce = r
		}
	}
	a.work -= len(a.here[mv.node]) + 10
	for _, j := range a.here[mv.node] {
		if a.need[j][scarce] > 0 && a.yields(j) {
			out, sum = append(out, j), sum.add(a.need[j])
			for r := range most {
				most[r] = max(most[r], a.need[j][r]*int64(lifts))
			}
		}
	}
	if !lack.within(sum) {
		return nil
	}
	if !lack.within(most) {
		a.wanting = true
		return nil
	}
	size := func(j int32) int64 {
		if lack.within(a.need[j]) {
			return a.need[j][scarce] - 2*maxNeed
		}
		return -a.need[j][scarce]
	}
	slices.SortFunc(out, func(x, y int32) int { return cmp.Or(cmp.Compare(size(x), size(y)), byID(a.cts[x].ID, a.cts[y].ID)) })
	var last []int32
	out = slices.DeleteFunc(out, func(j int32) bool {
		if lifts == 1 || !a.stranded(j) {
			return false
		}
		last = append(last, j)
		return true
	})
	return append(out, last...)
}

// stranded guesses whether no node has room for container j. It looks only at the one that had most for its selector in this attempt.
func (a *assignment) stranded(j int32) bool {
	best, known := a.roomiest[a.sel[j]]
	if !known {
		best = -1
		for n := range int32(len(a.nodes)) {
			if a.flags[n]&nodeOpen != 0 && a.bad[a.sel[j]][n] == 0 &&
				(best < 0 || cmp.Or(cmp.Compare(a.slack(j, n), a.slack(j, best)), cmp.Compare(a.nodes[best].Name, a.nodes[n].Name)) > 0) {
				best = n
			}
		}
		a.roomiest[a.sel[j]], a.work = best, a.work-a.lookWork()
	}
	return best < 0 || best == a.home[j] || !a.needOn(j, best).within(a.free[best])
}

// yields tells whether container j may be moved to make room.
func (a *assignment) yields(j int32) bool {
	c, n := &a.cts[j], a.home[j]
	if a.held[j] || a.Keep[c.ID] || a.flags[n]&nodeLive == 0 || c.Fixed != "" && (!c.Yields || a.liveOnly) {
		return false
	}
	for _, g := range a.member[j] {
		kind, here := a.groups[g].kind, a.before.count.get(g, a.domain[a.groups[g].key][n])
		if kind != apart && !a.MoveGroups && a.before.count.get(g, everyone) > 1 || kind == together && here != a.before.count.get(g, anywhere) {
			return false // the second: its group is apart already
		}
	}
	return true
}

func (a *assignment) membersOf(g int32) []int32 {
	if len(a.members) == 0 {
		for _, i := range slices.SortedFunc(maps.Values(a.ctIndex), func(x, y int32) int { return byID(a.cts[x].ID, a.cts[y].ID) }) {
			for _, h := range a.member[i] {
				a.members[h] = append(a.members[h], i)
			}
		}
	}
	return a.members[g]
}
