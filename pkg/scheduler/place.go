package scheduler

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Policy says what a good node is.
type Policy string

// The policies of a placement.
const (
	Spread Policy = ""     // where the objective becomes smallest: the default
	Pack   Policy = "pack" // on the fullest node that has room, so that others stay free
)

// Request is what has to be placed.
type Request struct {
	Need  cluster.Resources
	Load  Load // what it will really use, if that is known
	Rules cluster.Rules
	// ID names the container if it is in the model already and is to move live: its host must be able to hand it over, and it doesn't
	// stand in its own way. Empty: a new one.
	ID string
	// Cold: only the files of container ID move, so CPU, kernel and CRIU need not match.
	Cold bool
	// Storage is the shared storage that the node must reach. An empty ID matches any storage of that name.
	Storage cluster.Storage
	// Networks are those that the node must have.
	Networks []string
	// Requires is what else it needs of a host.
	Requires cluster.Requirements
	// Refuse names nodes that are out for a reason that only the caller knows, with that reason in one to four words.
	Refuse map[string]string
	Policy Policy
	// Sample is how many nodes are looked at: 0 is all up to 2,000 nodes, and beyond 100 drawn from all; less than 0 is always all. When
	// none of the sample takes it all are asked.
	Sample int
}

const (
	manyNodes     = 2000
	defaultSample = 100
)

// Placement is one result of [Model.PlaceBatch].
type Placement struct {
	Node string
	Err  error // a [*RefusedError]
}

// Place chooses a node for r. If none passes the error is a [*RefusedError].
func Place(s Snapshot, r Request) (node string, ex Explanation, err error) {
	m := NewModel(s)
	ex = m.Explain(r)
	if ex.Chosen == "" {
		return "", ex, &RefusedError{Explanation: ex}
	}
	return ex.Chosen, ex, nil
}

// Check tells whether r can go to one certain node: nil, or a [*RefusedError] that says why not.
func Check(s Snapshot, r Request, node string) error { return NewModel(s).Check(r, node) }

// Place chooses a node for r and changes nothing. If none passes the error is a [*RefusedError]. [Model.Explain] tells more.
func (m *Model) Place(r Request) (string, error) {
	q := m.query(r)
	best := m.choose(&q)
	if best < 0 {
		return "", &RefusedError{Explanation: m.explain(&q)}
	}
	return m.nodes[best].Name, nil
}

// PlaceBatch places one after the other, each with those before it in place, and changes nothing. What is refused doesn't stop the rest.
func (m *Model) PlaceBatch(rs []Request) []Placement {
	out := make([]Placement, len(rs))
	added := make([]int32, 0, len(rs))
	for k, r := range rs {
		q := m.query(r)
		n := m.choose(&q)
		if n < 0 {
			out[k].Err = &RefusedError{Explanation: m.explain(&q)}
			continue
		}
		out[k].Node = m.nodes[n].Name
		m.at, m.amount, m.need, m.sel, m.member = append(m.at, n), append(m.amount, q.amount), append(m.need, q.need), append(m.sel, q.sel), append(m.member, q.member)
		i := int32(len(m.at) - 1)
		m.put(i, n, 1)
		added = append(added, i)
	}
	for _, i := range slices.Backward(added) {
		m.put(i, m.at[i], -1)
	}
	n := len(m.cts)
	m.at, m.amount, m.need, m.sel, m.member = m.at[:n], m.amount[:n], m.need[:n], m.sel[:n], m.member[:n]
	return out
}

// Check tells whether r can go to one certain node: nil, or a [*RefusedError] that says why not.
func (m *Model) Check(r Request, node string) error {
	var ex Explanation
	if i, ok := m.nodeIndex[node]; ok {
		q := m.query(r)
		v := m.verdict(&q, i)
		if v.why == "" {
			return nil
		}
		ex.add(v)
	}
	return &RefusedError{Node: node, Explanation: ex}
}

// Eligible returns the nodes that pass all filters for r, sorted.
func (m *Model) Eligible(r Request) (nodes []string) {
	q := m.query(r)
	for n := range int32(len(m.nodes)) {
		if m.takes(&q, n) {
			nodes = append(nodes, m.nodes[n].Name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// query is a request in the model's numbers.
type query struct {
	Request
	need    room
	amount  vec
	sel     int32
	member  []int32
	from    int32 // its node; -1: new
	standby []int32
	even    []int32
	refuse  map[int32]string
	dims    []int   // the resources that enter the cost of a node
	prices  []price // by the node's size
}

// price is what a request costs at the nodes of one size: base + sum(slope * load), and heat for each resource whose load is above edge. So
// a node costs one multiplication for each resource.
type price struct {
	base             float64
	slope, edge, add vec
}

func (m *Model) query(r Request) query {
	q := query{Request: r, need: roomOf(r.Need, math.MaxInt64).using(r.Load.Memory), from: -1}
	c := Container{Need: r.Need, Load: r.Load}
	for d, dim := range m.prof.Dims {
		q.amount[d] = dim.amount(&c)
	}
	if requires := withNetworks(r.Requires, r.Networks); !r.Rules.IsZero() || r.Storage.Name != "" || !requires.IsZero() {
		q.sel, q.member = m.selectorOf(r.Rules, nil, storageRule{Storage: r.Storage}, requires), m.groupsOf(r.Rules)
	}
	if i, ok := m.ctIndex[r.ID]; ok {
		q.from, q.standby = m.at[i], m.standbyOf(i)
	}
	for name, why := range r.Refuse {
		if i, ok := m.nodeIndex[name]; ok && why != "" {
			if q.refuse == nil {
				q.refuse = make(map[int32]string, len(r.Refuse))
			}
			q.refuse[i] = why
		}
	}
	m.prepare(&q)
	return q
}

// moving is the query for container i, which is on node from or has been lifted off it.
func (m *Model) moving(i, from int32, cold bool) query {
	q := query{Request: Request{Cold: cold}, need: m.need[i], amount: m.amount[i], sel: m.sel[i], member: m.member[i], from: from, standby: m.standbyOf(i)}
	m.prepare(&q)
	return q
}

// prepare makes a query ready for [Model.cost].
func (m *Model) prepare(q *query) {
	for _, g := range q.member {
		if m.groups[g].kind == even {
			q.even = append(q.even, g)
		}
	}
	m.price(q)
}

// price prepares the cost of a node: the gain of the objective's spread to first order. With y = amount/full of the node and l its load,
// the variance of the N nodes' load grows by (y (y + 2 l) - y (2 S + y) / N) / N, and the deviation by that divided by twice itself.
func (m *Model) price(q *query) {
	q.dims, q.prices = nil, make([]price, len(m.sizes))
	first := slices.IndexFunc(m.flags, func(f uint8) bool { return f&nodeOpen != 0 })
	if first < 0 {
		return
	}
	for d, amount := range q.amount[:m.nd] {
		if amount == 0 {
			continue
		}
		mean := m.s1[d] / m.open
		// What this one adds keeps the deviation from being 0 where all is equal yet.
		own := amount * m.inv(int32(first))[d]
		sd := math.Sqrt(max(0, m.s2[d]/m.open-mean*mean) + own*own/m.open)
		if sd == 0 {
			continue
		}
		q.dims = append(q.dims, d)
		weight, high := m.w[d]/(2*sd*m.open), m.prof.Dims[d].High
		for s := range q.prices {
			p, y := &q.prices[s], amount*m.sizes[s][d]
			p.add[d], p.edge[d] = y, math.Inf(1)
			if q.Policy == Pack {
				p.slope[d] = -m.w[d]
				p.base -= m.w[d] * y
				continue
			}
			p.slope[d] = 2 * weight * y
			p.base += weight * y * (y - 2*mean)
			if high > 0 {
				p.edge[d] = high - y
			}
		}
	}
}

// cost of the request at node n, smaller is better: how uneven its groups become first, then heat, then spread. Its
// preferences come before the spread.
func (m *Model) cost(q *query, n int32) (uneven int32, heat, spread float64) {
	for _, g := range q.even {
		uneven += m.count.get(g, m.domain[m.groups[g].key][n])
	}
	heat, spread = m.strain(q, n)
	return uneven, heat, spread
}

// strain is the cost of the request at node n without its groups.
func (m *Model) strain(q *query, n int32) (heat, spread float64) {
	p, load := &q.prices[m.size[n]], &m.load[n]
	spread = p.base
	for _, d := range q.dims {
		l := load[d&(maxDims-1)]
		spread += p.slope[d&(maxDims-1)] * l
		if l > p.edge[d&(maxDims-1)] {
			high := m.prof.Dims[d].High
			heat += over(l+p.add[d&(maxDims-1)], high) - over(l, high)
		}
	}
	return heat, spread
}

// choose returns the best node, or -1.
func (m *Model) choose(q *query) int32 {
	k := q.Sample
	if k == 0 && len(m.nodes) > manyNodes {
		k = defaultSample
	}
	best := best{node: -1}
	if k > 0 && k < len(m.nodes) {
		// The draw depends on the model's state alone: the same question gives the same answer.
		rng := rand.NewPCG(m.changes, uint64(len(m.at)))
		for range k {
			n := int32(rng.Uint64() % uint64(len(m.nodes)))
			m.try(&best, q, n)
		}
		if best.node >= 0 {
			return best.node
		}
	}
	m.scan(&best, q)
	return best.node
}

type best struct {
	node         int32
	uneven       int32
	missed       int32
	heat, spread float64
}

// scan tries every node. Most of them are known to lose after one look at their load, since heat and unevenness are never below 0.
func (m *Model) scan(b *best, q *query) {
	if q.Policy == Pack || len(q.even) > 0 || m.missed[q.sel] != nil || len(q.dims) > 4 || m.nd == maxDims {
		for n := range m.nodes {
			m.try(b, q, int32(n))
		}
		return
	}
	// Unrolled for CPU, memory, disk and memory in use. The last number of a vec is unused, and so 0, where there are fewer.
	dims := append(slices.Clip(q.dims), maxDims-1, maxDims-1, maxDims-1, maxDims-1)
	x, y, z, u := dims[0]&(maxDims-1), dims[1]&(maxDims-1), dims[2]&(maxDims-1), dims[3]&(maxDims-1)
	limit := math.Inf(1) // of the spread, for a node without heat
	for n, f := range m.flags {
		if f&nodeOpen == 0 {
			continue
		}
		p, load := &q.prices[m.size[n]], &m.load[n]
		if p.base+p.slope[x]*load[x]+p.slope[y]*load[y]+p.slope[z]*load[z]+p.slope[u]*load[u] > limit {
			continue
		}
		m.try(b, q, int32(n))
		if b.node >= 0 && b.heat == 0 {
			limit = b.spread + rounding
		}
	}
}

// rounding is how much the sum of a cost may differ with the order in which it is added up.
const rounding = 1e-12

// try takes node n if it is better than b and passes all filters. What a node costs is known sooner than whether it keeps the rules, so
// only those are asked for rules that would win.
func (m *Model) try(b *best, q *query, n int32) {
	if m.flags[n]&nodeOpen == 0 {
		return
	}
	t := best{node: n, missed: m.misses(q.sel, n)}
	t.uneven, t.heat, t.spread = m.cost(q, n)
	if (b.node < 0 || m.byCost(&t, b) < 0) && m.takes(q, n) {
		*b = t
	}
}

// byCost orders nodes for a request, the best first; equal ones by name.
func (m *Model) byCost(a, b *best) int {
	switch {
	case a.uneven != b.uneven:
		return cmp.Compare(a.uneven, b.uneven)
	case a.heat != b.heat:
		return cmp.Compare(a.heat, b.heat)
	case a.missed != b.missed:
		return cmp.Compare(a.missed, b.missed)
	case a.spread != b.spread:
		return cmp.Compare(a.spread, b.spread)
	}
	return strings.Compare(m.nodes[a.node].Name, m.nodes[b.node].Name)
}

// takes tells whether node n passes all filters: what [Model.verdict] explains.
func (m *Model) takes(q *query, n int32) bool {
	free, disk := &m.free[n], q.need.on(n, q.standby)[2]
	return m.flags[n]&nodeOpen != 0 && q.need[0] <= max(free[0], 0) && q.need[1] <= max(free[1], 0) && disk <= max(free[2], 0) &&
		q.need[inUse] <= max(free[inUse], 0) && m.bad[q.sel][n] == 0 &&
		(len(q.refuse) == 0 || q.refuse[n] == "") && (q.from < 0 || m.compatible(q.from, n, q.Cold) && m.lands(q.sel, disk, n)) &&
		(len(q.member) == 0 || m.rules(q.member, q.from, n) == 0)
}
