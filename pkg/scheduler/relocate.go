package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Goal is a container that is to leave its node.
type Goal struct {
	ID  string
	To  string // the only target allowed; empty: any. Such goals are taken first, in their order
	How Departure
}

// Latitude is what [Relocate] may do to reach its goals. Each is used only where the goals are not reached without.
type Latitude struct {
	MakeRoom bool // move other containers
	// MoveGroups lets members of affinity and spread groups make room. An affinity group is then apart until its last member has moved.
	MoveGroups bool
	Keep       map[string]bool    // by ID: containers that make no room
	Relax      []cluster.RuleKind // rules that the goals may break
	Rank       map[string]int     // by node: a lower rank is preferred

	liveOnly bool // no stopped container makes room
}

// Step is one move of a [Relocation].
type Step struct {
	Container string
	From, To  string
	Cold      bool
	// Stage: the step fits once all steps of lower stages have ended.
	Stage   int
	RoomFor string             // the goal that it makes room for, or whose affinity group it belongs to; empty: it is a goal
	Relaxed []cluster.RuleKind // the rules that it breaks in the end
}

// Why says why a step is made that is no goal, or which rules it breaks; empty for others.
func (s Step) Why() string {
	var kinds []string
	for _, k := range s.Relaxed {
		kinds = append(kinds, string(k))
	}
	switch {
	case s.RoomFor != "":
		return "makes room for " + s.RoomFor
	case len(kinds) > 0:
		return "breaks its " + strings.Join(kinds, " and ")
	}
	return ""
}

// Relocation is a list of moves in an order in which each fits. No container moves twice.
type Relocation struct {
	Steps []Step
	// Stuck are the goals that are not reached. Why is empty for one that [Stays].
	Stuck []Stuck
}

// The search is bounded by work, not by time, so the same cluster gives the same plan. A unit of work is one look at a node.
const (
	// exactLifts is for up to how many extra moves all assignments are tried, and exactWork how much work each number may take.
	exactLifts = 3
	exactWork  = 6_000_000
	// unitTries is how many placements are tried for one container or affinity group, and repairWork how much all failures may take.
	unitTries  = 1500
	repairWork = 20_000_000
)

// unitLifts are the numbers of extra moves that are tried for one container or affinity group.
var unitLifts = []int{0, 1, 2, 3, 4, 6, 8, 12, 16, 24, 32}

// Relocate is the planner of evacuations and restores. m is not changed.
//
// It places the goals one by one as a placement would, an affinity group as a whole, and moves others aside where one finds no room. If
// that leaves a goal, or needs extra moves, it packs tightly, and then tries all assignments with few extra moves. Only then does it relax
// rules, and last of all stop containers that may be stopped.
func Relocate(m *Model, goals []Goal, l Latitude) Relocation {
	start := newAssignment(m, goals, l)
	units := start.units(goals)
	return start.solve(units).relocation(units)
}

// concession is how far the search gives in.
type concession struct {
	relax []cluster.RuleKind
	stop  bool // goals that are LiveOrCold may go cold
}

func (c concession) relaxes(k cluster.RuleKind) bool { return slices.Contains(c.relax, k) }

// concessions lists them from none to all.
func (a *assignment) concessions(units []unit) []concession {
	all := []concession{{}}
	if len(a.Relax) > 0 {
		all = append(all, concession{relax: a.Relax})
	}
	if slices.ContainsFunc(slices.Concat(units...), func(it item) bool { return it.how == LiveOrCold }) {
		all = append(all, concession{relax: a.Relax, stop: true})
	}
	return all
}

// solve returns the best assignment that it finds from a, in which nothing has moved.
func (a *assignment) solve(units []unit) *assignment {
	best, all := a, a.concessions(units)
	consider := func(other *assignment, levels []concession, tight bool) {
		if other.fill(units, levels, tight); other.beats(best) {
			best = other
		}
	}
	for n := range all {
		levels := all[:n+1]
		consider(best.fork(), levels, false)
		if len(best.open(units)) == 0 && (best.extra() == 0 || n > 0) {
			break
		}
		consider(a.fork(), levels, true)
		if found := a.exact(units, best, all[n]); found != nil {
			consider(found, levels, true)
		}
		if len(best.open(units)) == 0 {
			break
		}
	}
	return best
}

// exact tries all assignments of the units that could move alone, with ever more extra moves. It returns the first that would beat best.
func (a *assignment) exact(units []unit, best *assignment, c concession) *assignment {
	most := min(exactLifts, slices.Max(a.lifts))
	alone := a.fork()
	for _, it := range slices.Concat(units...) {
		if it.how != Stays {
			alone.lift(it.i)
		}
	}
	var items []item
	gain := false
	for _, u := range units {
		if u = u.under(c); best.reached(u) {
			items = append(items, u...)
		} else if len(u) > 0 && alone.possible(u, c, most) {
			items, gain = append(items, u...), true
		}
	}
	if !gain {
		most = min(most, best.extra()-1)
	}
	for lifts := 0; lifts <= most; lifts++ {
		if found := a.fork(); found.try(items, attempt{concession: c, tight: true, work: exactWork}, lifts) {
			return found
		}
	}
	return nil
}

// fill places the units that have not moved yet, one after the other, each with the fewest concessions and extra moves.
func (a *assignment) fill(units []unit, levels []concession, tight bool) {
	for more := true; more; { // a move may be what another unit has waited for
		more = false
		for _, u := range a.open(units) {
			more = a.fillUnit(u, levels, tight) || more
		}
	}
}

func (a *assignment) fillUnit(u unit, levels []concession, tight bool) bool {
	for _, c := range levels {
		for _, lifts := range a.lifts {
			items := u.under(c)
			if len(items) == 0 || lifts > 0 && *a.repairs <= 0 {
				break
			}
			work := a.unitWork(items)
			if a.try(items, attempt{concession: c, tight: tight, work: work}, lifts) {
				return true
			}
			if *a.repairs -= work - a.work; lifts > 0 && !a.wanting {
				break // more extra moves would change nothing
			}
		}
	}
	return false
}

// unitWork is how much work one attempt at a unit may take.
func (a *assignment) unitWork(u unit) int {
	if *a.repairs <= 0 {
		return (2*len(u) + 8) * a.lookWork()
	}
	return (len(u) + unitTries) * a.lookWork()
}

// beats prefers more goals reached, then fewer containers stopped, then fewer rules broken, then fewer moves.
func (a *assignment) beats(b *assignment) bool {
	return cmp.Or(cmp.Compare(len(b.moves)-b.extra(), len(a.moves)-a.extra()), cmp.Compare(a.harm(), b.harm()), cmp.Compare(a.extra(), b.extra())) < 0
}

func (a *assignment) harm() (sum int) {
	for _, mv := range a.moves {
		sum += mv.harm
	}
	return sum
}

func (a *assignment) extra() (n int) {
	for _, mv := range a.moves {
		if mv.extra() {
			n++
		}
	}
	return n
}

// RoomFor returns at most two moves after which a new container would fit, on the named node or on any; nil if it finds none. It makes
// a small search only.
func (m *Model) RoomFor(r Request, node string, keep map[string]bool) []Step {
	const id = "@new"
	m.SetContainer(Container{ID: id, Need: r.Need, Load: r.Load, Rules: r.Rules, Storage: r.Storage.Name, Networks: r.Networks, Requires: r.Requires, Fixed: "is new"})
	defer m.RemoveContainer(id)
	a := newAssignment(m, []Goal{{ID: id}}, Latitude{MakeRoom: true, Keep: keep})
	it := item{i: m.ctIndex[id], to: -1, how: Cold, goal: m.ctIndex[id]}
	if node != "" {
		it.to = a.target(node)
	}
	for lifts := 1; lifts <= 2; lifts++ {
		if a.try([]item{it}, attempt{work: 100 * a.lookWork()}, lifts) {
			a.moves = slices.DeleteFunc(a.moves, func(mv move) bool { return !mv.extra() })
			return a.relocation(nil).Steps
		}
	}
	return nil
}
