package scheduler

import (
	"math"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// room is an amount of promised CPU (thousandths), memory and disk (bytes), and of memory in use.
type room [4]int64

// inUse is the place of the memory in use. A node that lacks it takes nothing more, but has heat and no debt.
const inUse = 3

// promised leaves the memory in use out.
func (r *room) promised() []int64 { return r[:inUse] }

// using returns r with so many bytes of memory in use.
func (r room) using(bytes float64) room {
	r[inUse] = int64(min(bytes, maxNeed))
	return r
}

const (
	maxNeed  = 1<<50 + 1 // what a container can be promised at most, and a bit: sums of absurd records don't overflow
	maxLimit = 1 << 50
)

func roomOf(r cluster.Resources, most uint64) room {
	return room{int64(min(r.CPUMilli, most)), int64(min(r.MemoryBytes, most)), int64(min(r.DiskBytes, most))}
}

// What a node is for the objective and the filters.
const (
	nodeOpen  = 1 << iota // takes containers, and counts in the spread
	nodeLeave             // its containers are stranded there
	nodeLive              // it is online: containers can leave it live
)

// Kinds of groups.
const (
	apart    = iota // anti-affinity
	together        // affinity
	even            // spread
)

// group is a set of containers with a rule.
type group struct {
	kind uint8
	key  int32 // of domains
}

// aim is how well a group can be spread over the domains that are open.
type aim struct {
	fewest int64   // pairs that must share a domain
	unit   float64 // debt of each pair beyond: all of them together are less than one container that must leave its node
}

func aimOf(members, domains int64) aim {
	if domains == 0 {
		return aim{math.MaxInt64, 0}
	}
	low, more := members/domains, members%domains
	fewest := more*low*(low+1)/2 + (domains-more)*low*(low-1)/2
	return aim{fewest, 1 / float64(members*(members-1)/2-fewest+1)}
}

func (a aim) debt(pairs int64) float64 { return a.unit * float64(max(0, pairs-a.fewest)) }

// Domains that count the members of a group wherever they are: those of an affinity group that may stay where they are, and all.
const (
	anywhere = math.MaxUint32
	everyone = math.MaxUint32 - 1
)

// core is the model as numbers, struct of arrays: what the objective and the filters need, and nothing else. Nodes and containers are
// indexes. Every change keeps the sums, so the objective after a move is known from two nodes.
type core struct {
	prof *Profile
	nd   int // resources in use
	w    vec
	hot  bool // some resource has a high water mark

	// sizes are the capacities that nodes have, as 1 / full; 0: unknown. Nodes are bought in batches, so these few stay in the cache.
	sizes []vec

	// by node
	load   []vec   // amount / full
	size   []int32 // which of sizes
	free   []room
	limit  []room
	flags  []uint8
	plat   []int32
	platOK [][]bool   // can a container go live from this platform to that one
	coldOK [][]bool   // and cold
	bad    [][]uint8  // selector -> node -> the reason why its rules refuse the node, 0: they don't
	missed [][]uint8  // selector -> node -> how many of its preferences do not hold there; nil: it has none
	domain [][]uint32 // key -> node -> domain

	diskFree []int64 // by node: [Node.DiskFree], or the largest number
	shared   []bool  // by selector: the root is on shared storage

	// by container
	at      []int32 // its node; -1: none
	amount  []vec
	need    []room
	sel     []int32
	member  [][]int32 // its groups
	standby [][]int32 // the nodes of [Container.Standby]; may be shorter than the others

	groups []group
	count  counter
	pairs  []int64 // group to spread -> pairs of members that share a domain
	aims   []aim   // group to spread -> what its pairs are measured by; as of the last resum

	// over the open nodes
	open   float64
	s1, s2 vec // sums of the load and of its square
}

// fork returns a copy whose containers can be moved without changing c.
func (c *core) fork() *core {
	f := *c
	f.load, f.free, f.at, f.count = slices.Clone(c.load), slices.Clone(c.free), slices.Clone(c.at), c.count.clone()
	f.pairs = slices.Clone(c.pairs)
	return &f
}

// inv is 1 / full of node n; 0: unknown.
func (c *core) inv(n int32) *vec { return &c.sizes[c.size[n]] }

// put adds (sign 1) or takes away (sign -1) container i at node n.
func (c *core) put(i, n int32, sign int32) {
	s, f := float64(sign), &c.free[n]
	for r, a := range c.needOn(i, n) {
		f[r] -= int64(sign) * a
	}
	in := c.flags[n]&nodeOpen != 0
	load, inv, amount := &c.load[n], c.inv(n), &c.amount[i]
	for d := range c.nd {
		x := load[d]
		y := x + s*summable(amount[d]*inv[d])
		load[d] = y
		if in {
			c.s1[d] += y - x
			c.s2[d] += y*y - x*x
		}
	}
	for _, g := range c.member[i] {
		c.enrol(g, n, sign)
	}
}

// summable rounds a share of a node to a multiple of 2^-48. Sums of those are exact below 32, so a node's load does not depend on what
// came and went, and equal nodes stay equal.
func summable(share float64) float64 { return float64(float64(share)+16) - 16 }

// enrol counts a member of g at node n. Containers that are to leave their node don't hold the rest of an affinity group there.
func (c *core) enrol(g, n, sign int32) {
	c.count.add(g, everyone, sign)
	if c.groups[g].kind == together && c.flags[n]&nodeLeave != 0 {
		return
	}
	now := int64(c.count.add(g, c.domain[c.groups[g].key][n], sign))
	c.count.add(g, anywhere, sign)
	if c.groups[g].kind == even {
		c.pairs[g] += int64(sign)*now - int64(max(sign, 0))
	}
}

// shift moves container i to node to.
func (c *core) shift(i, to int32) {
	c.put(i, c.at[i], -1)
	c.at[i] = to
	c.put(i, to, 1)
}

// resum computes the sums anew: what rounding added is gone. So are the aims, which hold as long as only containers move.
func (c *core) resum() {
	c.aims = make([]aim, len(c.groups))
	domains := map[int32]int64{}
	for g, gr := range c.groups {
		if gr.kind != even {
			continue
		}
		if _, known := domains[gr.key]; !known {
			domains[gr.key] = c.domains(gr.key)
		}
		c.aims[g] = aimOf(int64(c.count.get(int32(g), everyone)), domains[gr.key])
	}
	c.open, c.s1, c.s2 = 0, vec{}, vec{}
	for n := range c.load {
		if c.flags[n]&nodeOpen == 0 {
			continue
		}
		c.open++
		for d, x := range c.load[n][:c.nd] {
			c.s1[d] += x
			c.s2[d] += x * x
		}
	}
}

// fits tells whether container i may go from where it is to node to.
func (c *core) fits(i, to int32) bool {
	return c.needOn(i, to).within(c.free[to]) && c.allowed(i, to)
}

// misses is how many preferences of a selector do not hold on node n.
func (c *core) misses(sel, n int32) int32 {
	if row := c.missed[sel]; row != nil {
		return int32(row[n])
	}
	return 0
}

// allowed is fits without the room.
func (c *core) allowed(i, to int32) bool {
	return c.flags[to]&nodeOpen != 0 && c.bad[c.sel[i]][to] == 0 && c.compatible(c.at[i], to, false) && c.lands(c.sel[i], c.needOn(i, to)[2], to) &&
		(len(c.member[i]) == 0 || c.rules(c.member[i], c.at[i], to) == 0)
}

// rules tells which rule of these groups keeps a container out of node to: 0 none. from is where it is now, -1: nowhere.
func (c *core) rules(groups []int32, from, to int32) reason {
	for _, g := range groups {
		gr := c.groups[g]
		domain := c.domain[gr.key]
		there := c.count.get(g, domain[to])
		if from >= 0 && domain[from] == domain[to] && (gr.kind != together || c.flags[from]&nodeLeave == 0) {
			continue // it stays in its domain
		}
		switch gr.kind {
		case apart:
			if there > 0 {
				return refusedApart
			}
		case together:
			if from >= 0 && c.flags[from]&nodeLeave == 0 {
				if there < c.count.get(g, domain[from])-1 {
					return refusedTogether
				}
			} else if there == 0 && c.count.get(g, anywhere) > 0 {
				return refusedTogether
			}
		case even:
			if from >= 0 && c.flags[from]&nodeLeave == 0 && there+1 > c.count.get(g, domain[from]) {
				return refusedEven
			}
		}
	}
	return 0
}

// debt is how the hard debt changes when container i moves to node to, which it fits.
func (c *core) debt(i, to int32) float64 {
	from, d := c.at[i], 0.0
	if c.flags[from]&nodeLeave != 0 {
		d -= c.prof.Stranded
	}
	if c.bad[c.sel[i]][from] != 0 {
		d -= c.prof.Conflict
	}
	for r, free := range c.free[from].promised() {
		if free < 0 {
			d -= c.prof.Overrun * float64(min(-free, c.needOn(i, from)[r])) / float64(max(c.limit[from][r], 1))
		}
	}
	for _, g := range c.member[i] {
		gr := c.groups[g]
		domain := c.domain[gr.key]
		if domain[from] == domain[to] && (gr.kind != together || c.flags[from]&nodeLeave == 0) {
			continue
		}
		here, there := c.count.get(g, domain[from]), c.count.get(g, domain[to])
		switch gr.kind {
		case apart:
			if here > 1 {
				d -= c.prof.Conflict
			}
		case together:
			if c.flags[from]&nodeLeave != 0 {
				here = 1 // nobody counts as being with it
			}
			d += c.prof.Conflict * float64(here-1-there)
		case even:
			a, pairs := c.aims[g], c.pairs[g]
			d += c.prof.Conflict * (a.debt(pairs+int64(there-here+1)) - a.debt(pairs))
		}
	}
	return d
}

// noise is a variance that comes from rounding: its root would be no noise any more.
const noise = 1e-14

// spread is the weighted sum of the standard deviations over the open nodes.
func (c *core) spread(s1, s2 *vec) float64 {
	if c.open == 0 {
		return 0
	}
	sum, k := 0.0, 1/c.open
	for d := range c.nd {
		mean := s1[d] * k
		if v := s2[d]*k - mean*mean; v > noise {
			sum += c.w[d] * math.Sqrt(v)
		}
	}
	return sum
}

// moved is what the objective becomes when container i moves to node to, as differences for debt and heat and as the new value for the
// spread. O(resources).
func (c *core) moved(i, to int32) (debt, heat, spread float64) {
	from := c.at[i]
	a, lf, lt, vf, vt := &c.amount[i], &c.load[from], &c.load[to], c.inv(from), c.inv(to)
	in := 0.0
	if c.flags[from]&nodeOpen != 0 {
		in = 1
	}
	k := 1 / c.open
	for d := range c.nd & (maxDims - 1) {
		x, y := a[d]*vf[d], a[d]*vt[d]
		mean := (c.s1[d] + y - in*x) * k
		v := (c.s2[d]+y*(y+2*lt[d])+in*x*(x-2*lf[d]))*k - mean*mean
		if v > noise {
			spread += c.w[d] * math.Sqrt(v)
		}
	}
	if c.hot {
		for d := range c.nd {
			if h := c.prof.Dims[d].High; h > 0 {
				heat += over(lt[d]+a[d]*vt[d], h) - over(lt[d], h) + over(lf[d]-a[d]*vf[d], h) - over(lf[d], h)
			}
		}
	}
	return c.debt(i, to), heat, spread
}

func over(load, high float64) float64 {
	if load <= high {
		return 0
	}
	return (load - high) * (load - high)
}

// objective computes everything anew.
func (c *core) objective() Objective {
	o := Objective{Debt: c.debts(), sum: c.prof.Sum}
	for i := range c.load {
		if c.flags[i]&nodeLive != 0 {
			for d, dim := range c.prof.Dims {
				if dim.High > 0 {
					o.Heat += over(c.load[i][d], dim.High)
				}
			}
		}
	}
	for i, n := range c.at {
		if n >= 0 {
			o.missed += c.misses(c.sel[i], n)
		}
	}
	o.Spread = c.exactSpread()
	return o
}

// exactSpread computes the spread without the sums.
func (c *core) exactSpread() float64 {
	var mean, v vec
	n, sum := 0.0, 0.0
	for i := range c.load {
		if c.flags[i]&nodeOpen != 0 {
			n++
			for d := range c.nd {
				mean[d] += c.load[i][d]
			}
		}
	}
	if n == 0 {
		return 0
	}
	for i := range c.load {
		if c.flags[i]&nodeOpen != 0 {
			for d := range c.nd {
				x := c.load[i][d] - mean[d]/n
				v[d] += x * x
			}
		}
	}
	for d := range c.nd {
		sum += c.w[d] * math.Sqrt(v[d]/n)
	}
	return sum
}

// debts counts the hard debt.
func (c *core) debts() float64 {
	debt := 0.0
	for i, n := range c.at {
		if n < 0 {
			continue
		}
		if c.flags[n]&nodeLeave != 0 {
			debt += c.prof.Stranded
		}
		if c.bad[c.sel[i]][n] != 0 {
			debt += c.prof.Conflict
		}
	}
	for n, free := range c.free {
		for r, f := range free.promised() {
			if f < 0 {
				debt += c.prof.Overrun * float64(-f) / float64(max(c.limit[n][r], 1))
			}
		}
	}
	return debt + c.prof.Conflict*c.conflicts()
}

// conflicts counts what is wrong with the groups: members too many in a domain, pairs that should be together and aren't, and pairs that
// share a domain though they could be spread.
func (c *core) conflicts() float64 {
	sum := 0.0
	pairs, all := make([]int64, len(c.groups)), make([]int64, len(c.groups))
	for i, key := range c.count.keys {
		g, v := int32(key>>32), int64(c.count.vals[i])
		switch kind, domain := c.groups[g].kind, uint32(key); {
		case v <= 0 || domain == anywhere:
		case domain == everyone:
			all[g] = v
		case kind == apart:
			sum += float64(v - 1)
		default:
			pairs[g] += v * (v - 1) / 2
		}
	}
	for g, n := range all {
		if n == 0 {
			continue
		}
		switch c.groups[g].kind {
		case together:
			sum += float64(n*(n-1)/2 - pairs[g])
		case even:
			sum += aimOf(n, c.domains(c.groups[g].key)).debt(pairs[g])
		}
	}
	return sum
}

// domains counts those that an open node belongs to.
func (c *core) domains(key int32) int64 {
	seen := map[uint32]bool{}
	for n, d := range c.domain[key] {
		if c.flags[n]&nodeOpen != 0 {
			seen[d] = true
		}
	}
	return int64(len(seen))
}
