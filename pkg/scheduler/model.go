package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Model is a cluster that decisions are made on. It can be kept and changed record by record; each change costs what the record is, not
// what the cluster is. It is not safe for changes beside other calls: [Model.Clone] gives a planner its own.
type Model struct {
	core
	overcommit float64

	nodes     []Node
	gone      []bool // the node was removed; its place is used again
	version   []uint64
	nodeIndex map[string]int32
	here      [][]int32 // node -> containers

	cts      []Container
	pos      []int32 // in here of its node
	spare    []int32 // places of removed containers
	ctIndex  map[string]int32
	absent   map[string][]int32 // containers whose node isn't there
	changes  uint64
	selector map[string]int32
	pools    []string // by selector, as the next five
	checks   [][]cluster.Constraint
	prefers  [][]cluster.Constraint
	avoid    [][]string
	storage  []storageRule
	requires []cluster.Requirements
	groupIDs map[string]int32
	keyIDs   map[string]int32
	keys     []string
	values   []map[string]uint32 // key -> value -> domain
	platIDs  map[string]int32
	sizeIDs  map[vec]int32
	plats    []cluster.Features

	standbyBytes map[string]int64 // by node: reserved for standby copies
}

// NewModel builds a model with the default profile.
func NewModel(s Snapshot) *Model { return NewModelFor(s, DefaultProfile) }

// NewModelFor builds a model with the profile p.
func NewModelFor(s Snapshot, p Profile) *Model {
	m := &Model{overcommit: s.CPUOvercommit, nodeIndex: make(map[string]int32, len(s.Nodes)), ctIndex: make(map[string]int32, len(s.Containers)),
		absent: map[string][]int32{}, selector: map[string]int32{}, groupIDs: map[string]int32{}, keyIDs: map[string]int32{}, platIDs: map[string]int32{}, sizeIDs: map[vec]int32{}}
	m.standbyBytes = map[string]int64{}
	if m.overcommit == 0 {
		m.overcommit = DefaultCPUOvercommit
	}
	m.prof, m.nd = &p, len(p.Dims)
	for d, dim := range p.Dims {
		m.w[d] = dim.Weight
		m.hot = m.hot || dim.High > 0
	}
	m.groups, m.pairs = make([]group, 1), make([]int64, 1) // 0 is no group
	m.key("")
	m.selectorOf(cluster.Rules{}, nil, storageRule{}, cluster.Requirements{})
	for _, n := range s.Nodes {
		m.SetNode(n)
	}
	n := len(s.Containers)
	m.cts, m.pos, m.at = slices.Grow(m.cts, n), slices.Grow(m.pos, n), slices.Grow(m.at, n)
	m.amount, m.need, m.sel, m.member = slices.Grow(m.amount, n), slices.Grow(m.need, n), slices.Grow(m.sel, n), slices.Grow(m.member, n)
	for _, c := range s.Containers {
		m.SetContainer(c)
	}
	m.resum()
	return m
}

// Snapshot returns what the model was made of, sorted by name and ID.
func (m *Model) Snapshot() Snapshot {
	s := Snapshot{CPUOvercommit: m.overcommit}
	for i, n := range m.nodes {
		if !m.gone[i] {
			s.Nodes = append(s.Nodes, n)
		}
	}
	for _, i := range m.ctIndex {
		s.Containers = append(s.Containers, m.cts[i])
	}
	slices.SortFunc(s.Nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(s.Containers, func(a, b Container) int { return strings.Compare(a.ID, b.ID) })
	return s
}

// Clone returns a model of its own.
func (m *Model) Clone() *Model {
	c := *m
	c.core = *m.fork()
	c.sizes, c.size, c.limit, c.flags, c.plat, c.amount, c.need = slices.Clone(m.sizes), slices.Clone(m.size), slices.Clone(m.limit), slices.Clone(m.flags), slices.Clone(m.plat), slices.Clone(m.amount), slices.Clone(m.need)
	c.sel, c.member, c.groups = slices.Clone(m.sel), slices.Clone(m.member), slices.Clone(m.groups)
	c.platOK, c.bad, c.domain = clone2(m.platOK), clone2(m.bad), clone2(m.domain)
	c.nodes, c.gone, c.version, c.nodeIndex, c.here = slices.Clone(m.nodes), slices.Clone(m.gone), slices.Clone(m.version), maps.Clone(m.nodeIndex), clone2(m.here)
	c.cts, c.pos, c.spare, c.ctIndex = slices.Clone(m.cts), slices.Clone(m.pos), slices.Clone(m.spare), maps.Clone(m.ctIndex)
	c.absent = make(map[string][]int32, len(m.absent))
	for k, v := range m.absent {
		c.absent[k] = slices.Clone(v)
	}
	c.selector, c.groupIDs, c.keyIDs, c.platIDs, c.sizeIDs = maps.Clone(m.selector), maps.Clone(m.groupIDs), maps.Clone(m.keyIDs), maps.Clone(m.platIDs), maps.Clone(m.sizeIDs)
	c.pools, c.checks, c.avoid, c.keys, c.plats = slices.Clone(m.pools), slices.Clone(m.checks), slices.Clone(m.avoid), slices.Clone(m.keys), slices.Clone(m.plats)
	c.storage, c.requires, c.prefers, c.missed = slices.Clone(m.storage), slices.Clone(m.requires), slices.Clone(m.prefers), clone2(m.missed)
	c.coldOK, c.diskFree, c.shared = clone2(m.coldOK), slices.Clone(m.diskFree), slices.Clone(m.shared)
	c.standby, c.standbyBytes = slices.Clone(m.standby), maps.Clone(m.standbyBytes)
	c.values = make([]map[string]uint32, len(m.values))
	for i, v := range m.values {
		c.values[i] = maps.Clone(v)
	}
	return &c
}

func clone2[T any](s [][]T) [][]T {
	out := make([][]T, len(s))
	for i, v := range s {
		out[i] = slices.Clone(v)
	}
	return out
}

// Objective returns the present value of what placement and rebalancing make small.
func (m *Model) Objective() Objective { return m.objective() }

// Version goes up with every change of a node and of what is on it. 0: there is no such node. A plan that was made at the same versions
// of the nodes that a step touches still holds for that step.
func (m *Model) Version(node string) uint64 {
	if i, ok := m.nodeIndex[node]; ok {
		return m.version[i]
	}
	return 0
}

func (m *Model) touch(n int32) {
	m.changes++
	m.version[n] = m.changes
}

// SetNode adds a node, or replaces what is known of it. Its containers stay.
func (m *Model) SetNode(n Node) {
	n.limit = n.Capacity
	if cpu := float64(n.Capacity.CPUMilli) * max(m.overcommit, 1); cpu < maxLimit {
		n.limit.CPUMilli = uint64(cpu)
	}
	i, known := m.nodeIndex[n.Name]
	if !known {
		i = m.newNode(n.Name)
	}
	// Its containers are taken off and put back, so that all that depends on the node is counted by its new state.
	for _, c := range m.here[i] {
		m.put(c, i, -1)
	}
	m.count1(i, -1)
	m.nodes[i] = n
	m.flags[i] = 0
	if n.State == cluster.NodeOnline {
		m.flags[i] |= nodeLive
		if !n.Cordoned && !n.Draining {
			m.flags[i] |= nodeOpen
		}
	}
	if n.State != cluster.NodeOnline || n.Draining {
		m.flags[i] |= nodeLeave
	}
	m.limit[i] = roomOf(n.limit, maxLimit)
	system, reserve := roomOf(n.System, maxNeed), roomOf(n.Reserve, maxNeed)
	if m.limit[i][inUse] = maxLimit; n.Full.Memory > 0 {
		m.limit[i], system = m.limit[i].using(cluster.MemoryCeiling*n.Full.Memory), system.using(n.Load.Memory)
	}
	for r := range m.free[i] {
		m.free[i][r] = m.limit[i][r] - system[r] - reserve[r]
	}
	m.free[i][2] -= m.standbyBytes[n.Name]
	var inv vec
	for d, dim := range m.prof.Dims {
		m.load[i][d] = 0
		if full := dim.full(&n); full > 0 {
			inv[d], m.load[i][d] = 1/full, summable(dim.base(&n)/full)
		}
	}
	m.size[i] = m.sizeOf(inv)
	m.plat[i] = m.platform(n.Features)
	m.SetDiskFree(n.Name, n.DiskFree)
	for s := range m.bad {
		if m.bad[s][i] = m.mismatch(int32(s), &n); m.missed[s] != nil {
			m.missed[s][i] = failing(m.prefers[s], &n)
		}
	}
	for k := range m.domain {
		m.domain[k][i] = m.domainOf(int32(k), i)
	}
	m.count1(i, 1)
	for _, c := range m.here[i] {
		m.put(c, i, 1)
	}
	for _, c := range m.absent[n.Name] {
		m.settle(c, i)
	}
	delete(m.absent, n.Name)
	m.touch(i)
}

// SetDiskFree replaces [Node.DiskFree] of a node, which changes too often for [Model.SetNode].
func (m *Model) SetDiskFree(node string, bytes uint64) {
	if i, ok := m.nodeIndex[node]; ok {
		m.nodes[i].DiskFree, m.diskFree[i] = bytes, int64(min(cmp.Or(bytes, math.MaxInt64), math.MaxInt64))
	}
}

// Drain closes the named nodes, and their containers are to leave. Names that it doesn't know it ignores.
func (m *Model) Drain(nodes ...string) {
	for _, name := range nodes {
		if i, ok := m.nodeIndex[name]; ok {
			m.drain(i)
			m.touch(i)
		}
	}
}

// drain closes a node and makes its containers leave it.
func (m *Model) drain(i int32) {
	for _, c := range m.here[i] {
		m.put(c, i, -1)
	}
	m.count1(i, -1)
	m.nodes[i].Draining = true
	m.flags[i] = m.flags[i]&^nodeOpen | nodeLeave
	for _, c := range m.here[i] {
		m.put(c, i, 1)
	}
}

// count1 counts a node without containers in the sums over the open nodes, or out of them.
func (m *Model) count1(i int32, sign float64) {
	if m.flags[i]&nodeOpen == 0 {
		return
	}
	m.open += sign
	for d, x := range m.load[i][:m.nd] {
		m.s1[d] += sign * x
		m.s2[d] += sign * x * x
	}
}

func (m *Model) newNode(name string) int32 {
	i := int32(slices.Index(m.gone, true))
	if i < 0 {
		i = int32(len(m.nodes))
		m.nodes, m.gone, m.version, m.here = append(m.nodes, Node{}), append(m.gone, false), append(m.version, 0), append(m.here, nil)
		m.load, m.size, m.free, m.limit = append(m.load, vec{}), append(m.size, 0), append(m.free, room{}), append(m.limit, room{})
		m.flags, m.plat, m.diskFree = append(m.flags, 0), append(m.plat, 0), append(m.diskFree, 0)
		for s := range m.bad {
			if m.bad[s] = append(m.bad[s], 0); m.missed[s] != nil {
				m.missed[s] = append(m.missed[s], 0)
			}
		}
		for k := range m.domain {
			m.domain[k] = append(m.domain[k], 0)
		}
	}
	m.gone[i] = false
	m.nodeIndex[name] = i
	return i
}

// RemoveNode forgets a node. Its containers stay known, and count again when the node returns.
func (m *Model) RemoveNode(name string) {
	i, ok := m.nodeIndex[name]
	if !ok {
		return
	}
	for len(m.here[i]) > 0 {
		c := m.here[i][0]
		m.unsettle(c)
		m.absent[name] = append(m.absent[name], c)
	}
	m.count1(i, -1)
	m.flags[i], m.nodes[i], m.gone[i] = 0, Node{}, true
	delete(m.nodeIndex, name)
	m.touch(i)
}

// SetContainer adds a container, or replaces what is known of it: its needs, its load, its node.
func (m *Model) SetContainer(c Container) {
	i, known := m.ctIndex[c.ID]
	if known {
		m.leave(i)
	} else if n := len(m.spare); n > 0 {
		i, m.spare = m.spare[n-1], m.spare[:n-1]
	} else {
		i = int32(len(m.cts))
		m.cts, m.pos, m.at = append(m.cts, Container{}), append(m.pos, 0), append(m.at, -1)
		m.amount, m.need, m.sel, m.member = append(m.amount, vec{}), append(m.need, room{}), append(m.sel, 0), append(m.member, nil)
	}
	m.ctIndex[c.ID] = i
	m.cts[i] = c
	for d, dim := range m.prof.Dims {
		m.amount[i][d] = dim.amount(&c)
	}
	m.need[i], m.sel[i], m.member[i] = roomOf(c.Need, maxNeed).using(c.Load.Memory), 0, nil
	if requires := withNetworks(c.Requires, c.Networks); !c.Rules.IsZero() || len(c.Avoid) > 0 || c.Storage != "" || !requires.IsZero() {
		// Where it is it may stay: that is no debt.
		avoid := slices.DeleteFunc(slices.Clone(c.Avoid), func(n string) bool { return n == c.Node })
		m.sel[i], m.member[i] = m.selectorOf(c.Rules, avoid, m.storageRuleOf(c), requires), m.groupsOf(c.Rules)
	}
	m.reserveStandby(i, 1)
	if n, ok := m.nodeIndex[c.Node]; ok {
		m.settle(i, n)
	} else {
		m.absent[c.Node] = append(m.absent[c.Node], i)
	}
}

// Container returns what is known of a container.
func (m *Model) Container(id string) (Container, bool) {
	if i, ok := m.ctIndex[id]; ok {
		return m.cts[i], true
	}
	return Container{}, false
}

// RemoveContainer forgets a container.
func (m *Model) RemoveContainer(id string) {
	i, ok := m.ctIndex[id]
	if !ok {
		return
	}
	m.leave(i)
	delete(m.ctIndex, id)
	m.cts[i], m.member[i] = Container{}, nil
	m.spare = append(m.spare, i)
}

func (m *Model) leave(i int32) {
	defer m.reserveStandby(i, -1)
	if m.at[i] >= 0 {
		m.unsettle(i)
		return
	}
	name := m.cts[i].Node
	if l := m.absent[name]; len(l) > 1 {
		m.absent[name] = slices.DeleteFunc(l, func(c int32) bool { return c == i })
	} else {
		delete(m.absent, name)
	}
}

func (m *Model) settle(i, n int32) {
	m.at[i], m.pos[i] = n, int32(len(m.here[n]))
	m.here[n] = append(m.here[n], i)
	m.put(i, n, 1)
	m.touch(n)
}

func (m *Model) unsettle(i int32) {
	n := m.at[i]
	m.put(i, n, -1)
	last := len(m.here[n]) - 1
	moved := m.here[n][last]
	m.here[n][m.pos[i]], m.pos[moved] = moved, m.pos[i]
	m.here[n] = m.here[n][:last]
	m.at[i] = -1
	m.touch(n)
}

// selectorOf gives equal pools, constraints and nodes to avoid one number, so that they are compared with a node once.
func (m *Model) selectorOf(r cluster.Rules, avoid []string, storage storageRule, requires cluster.Requirements) int32 {
	name := r.Pool + "\x00" + strings.Join(r.Constraints, "\x00") + "\x00\x00" + strings.Join(avoid, "\x00") + storage.key()
	name += requirementsKey(requires) + "\x04" + strings.Join(r.Prefer, "\x00")
	if s, ok := m.selector[name]; ok {
		return s
	}
	s := int32(len(m.bad))
	m.selector[name] = s
	m.pools, m.checks, m.avoid = append(m.pools, r.Pool), append(m.checks, constraintsOf(r.Constraints)), append(m.avoid, avoid)
	m.prefers, m.missed = append(m.prefers, constraintsOf(r.Prefer)), append(m.missed, nil)
	if len(r.Prefer) > 0 {
		m.missed[s] = make([]uint8, len(m.nodes))
		for n := range m.nodes {
			m.missed[s][n] = failing(m.prefers[s], &m.nodes[n])
		}
	}
	m.storage, m.shared, m.requires = append(m.storage, storage), append(m.shared, storage.Name != ""), append(m.requires, requires)
	bad := make([]uint8, len(m.nodes))
	m.bad = append(m.bad, bad)
	for n := range bad {
		bad[n] = m.mismatch(s, &m.nodes[n])
	}
	return s
}

func constraintsOf(texts []string) (all []cluster.Constraint) {
	for _, text := range texts {
		c, err := cluster.ParseConstraint(text)
		if err != nil { // the store holds checked ones only; what can't be understood must not pass
			c = cluster.Constraint{Key: "\x00"}
		}
		all = append(all, c)
	}
	return all
}

// failing counts the conditions that do not hold on a node.
func failing(all []cluster.Constraint, n *Node) (count uint8) {
	for _, c := range all {
		if !c.Holds(n.Labels) && count < math.MaxUint8 {
			count++
		}
	}
	return count
}

// mismatch is the reason why the selector refuses the node, 0: it doesn't.
func (m *Model) mismatch(sel int32, n *Node) uint8 {
	if why := m.storage[sel].refuses(n); why != 0 {
		return uint8(why)
	}
	if n.unmet(m.requires[sel]) != "" {
		return uint8(refusedUnmet)
	}
	if n.Labels[cluster.PoolLabel] != m.pools[sel] {
		return uint8(refusedPool)
	}
	if failing(m.checks[sel], n) > 0 {
		return uint8(refusedConstraint)
	}
	if slices.Contains(m.avoid[sel], n.Name) {
		return uint8(refusedReturn)
	}
	return 0
}

func (m *Model) groupsOf(r cluster.Rules) []int32 {
	var out []int32
	for kind, names := range [...][]string{apart: r.AntiAffinity, together: r.Affinity, even: r.Spread} {
		for _, name := range names {
			id := fmt.Sprint(kind, name)
			g, ok := m.groupIDs[id]
			if !ok {
				_, label := cluster.SplitGroup(name)
				g = int32(len(m.groups))
				m.groupIDs[id] = g
				m.groups, m.pairs = append(m.groups, group{kind: uint8(kind), key: m.key(label)}), append(m.pairs, 0)
			}
			if !slices.Contains(out, g) {
				out = append(out, g)
			}
		}
	}
	return out
}

// key gives a label that names failure domains its number. Empty: each node is one.
func (m *Model) key(label string) int32 {
	if k, ok := m.keyIDs[label]; ok {
		return k
	}
	k := int32(len(m.keys))
	m.keyIDs[label] = k
	m.keys, m.values = append(m.keys, label), append(m.values, map[string]uint32{})
	m.domain = append(m.domain, make([]uint32, len(m.nodes)))
	for n := range m.nodes {
		m.domain[k][n] = m.domainOf(k, int32(n))
	}
	return k
}

// domainOf numbers the values of a label from 0, and the nodes without it from half the range.
func (m *Model) domainOf(key, n int32) uint32 {
	value, ok := m.nodes[n].Labels[m.keys[key]]
	if !ok || m.keys[key] == "" {
		return math.MaxUint32/2 + uint32(n)
	}
	d, ok := m.values[key][value]
	if !ok {
		d = uint32(len(m.values[key]))
		m.values[key][value] = d
	}
	return d
}

// sizeOf gives equal capacities one number.
func (m *Model) sizeOf(inv vec) int32 {
	s, ok := m.sizeIDs[inv]
	if !ok {
		s = int32(len(m.sizes))
		m.sizeIDs[inv] = s
		m.sizes = append(m.sizes, inv)
	}
	return s
}
