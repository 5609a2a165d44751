package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// reason is why a rule or a label refuses a node.
type reason uint8

const (
	_ reason = iota
	refusedPool
	refusedConstraint
	refusedApart
	refusedTogether
	refusedEven
	refusedReturn
	refusedNoStorage
	refusedOtherStorage
	refusedUnmet
)

func (r reason) String() string {
	return [...]string{"", "another pool", "constraint", "anti-affinity", "affinity", "spread", "left recently", "no storage", "another storage", "it cannot run there"}[r]
}

// Candidate is a node that would do.
type Candidate struct {
	Node string `json:"node"`
	// Score is the objective's change in one number, smaller is better. Comparable within one explanation.
	Score float64 `json:"score"`
	Heat  float64 `json:"heat,omitempty"`
	// Uneven is how many containers of the groups to spread are in the node's domains already.
	Uneven int `json:"uneven,omitempty"`
}

// Explanation tells how a decision came about.
type Explanation struct {
	Chosen  string         `json:"chosen,omitempty"`  // empty: nobody
	Top     []Candidate    `json:"top,omitempty"`     // the best, at most 5
	Nodes   int            `json:"nodes"`             // looked at
	Refused map[string]int `json:"refused,omitempty"` // reason -> how many nodes
	// Best is the refused node that lacks least, of those that lack nothing but room; Short is what it lacks.
	Best  string            `json:"best_refused,omitempty"`
	Short cluster.Resources `json:"short,omitzero"`

	bestGap   float64
	transient bool
	inUse     bool // Short is memory that is in use, not promised
}

// top is how many candidates an explanation names.
const top = 5

// Explain looks at every node, and tells what it would do with r and why. Nothing is changed.
func (m *Model) Explain(r Request) Explanation {
	q := m.query(r)
	chosen := m.choose(&q)
	// The scores come from new sums: the last digits of the running ones depend on what came and went.
	fresh := *m
	fresh.resum()
	fresh.price(&q)
	ex := fresh.explain(&q)
	if chosen >= 0 {
		ex.Chosen = m.nodes[chosen].Name
	}
	return ex
}

func (m *Model) explain(q *query) Explanation {
	var ex Explanation
	var pass []best
	for n := range m.nodes {
		if m.gone[n] {
			continue
		}
		v := m.verdict(q, int32(n))
		ex.add(v)
		if v.why == "" {
			b := best{node: int32(n), missed: m.misses(q.sel, int32(n))}
			b.uneven, b.heat, b.spread = m.cost(q, b.node)
			pass = append(pass, b)
		}
	}
	slices.SortFunc(pass, func(a, b best) int { return m.byCost(&a, &b) })
	for _, b := range pass[:min(top, len(pass))] {
		ex.Top = append(ex.Top, Candidate{Node: m.nodes[b.node].Name, Score: b.spread + b.heat, Heat: b.heat, Uneven: int(b.uneven)})
	}
	return ex
}

// verdict is what the filters say of one node.
type verdict struct {
	node  string
	why   string            // the first filter that refused; empty: it fits
	short cluster.Resources // what is lacking, if only room is lacking
	limit cluster.Resources

	permanent bool // waiting for room or for the node does not help
	inUse     bool // see [Explanation]
}

// verdict runs the filters: hard ones first, so that the reason given is the one that would remain if there were room.
func (m *Model) verdict(q *query, n int32) verdict {
	node := &m.nodes[n]
	v := verdict{node: node.Name, limit: node.limit, permanent: q.refuse[n] != ""}
	switch {
	case node.State == "":
		v.why = "never seen"
	case node.State != cluster.NodeOnline:
		v.why = string(node.State)
	case node.Draining:
		v.why = "draining"
	case node.foldsNames:
		v.why, v.permanent = "its disk treats different names as one file", true
	case node.Cordoned:
		v.why = "cordoned"
	case q.refuse[n] != "":
		v.why = q.refuse[n]
	case m.bad[q.sel][n] != 0:
		why := reason(m.bad[q.sel][n])
		v.why, v.permanent = why.String(), why != refusedReturn
		if why == refusedNoStorage || why == refusedOtherStorage {
			v.why += " " + m.storage[q.sel].Name
		} else if why == refusedUnmet {
			v.why = node.unmet(m.requires[q.sel])
		}
	case q.from >= 0 && q.Cold && !m.compatible(q.from, n, true):
		v.why, v.permanent = "incompatible architecture or agent", true
	case q.from >= 0 && !m.compatible(q.from, n, q.Cold):
		v.why, v.permanent = "incompatible CPU, kernel or CRIU", true
	case q.from >= 0 && !m.lands(q.sel, q.need.on(n, q.standby)[2], n):
		v.why = "only " + sizeText(node.DiskFree) + " free on its disk"
	default:
		v.why = m.rules(q.member, q.from, n).String()
	}
	if v.why != "" {
		return v
	}
	free := m.free[n]
	lack := func(r int) uint64 { return uint64(max(0, q.need.on(n, q.standby)[r]-max(free[r], 0))) }
	v.short = cluster.Resources{CPUMilli: lack(0), MemoryBytes: lack(1), DiskBytes: lack(2)}
	for _, l := range lacks(v.short) {
		v.why = l.what // the last one wins: disk and memory weigh more than CPU
	}
	if v.why == "" && lack(inUse) > 0 {
		v.why, v.short.MemoryBytes, v.inUse = "memory in use", lack(inUse), true
	}
	return v
}

// add counts one verdict.
func (e *Explanation) add(v verdict) {
	e.Nodes++
	if v.why == "" {
		return
	}
	if e.Refused == nil {
		e.Refused = map[string]int{}
	}
	e.Refused[v.why]++
	e.transient = e.transient || !v.permanent
	if v.short == (cluster.Resources{}) {
		return
	}
	gap := func(short, limit uint64) float64 { return float64(short) / float64(max(limit, 1)) }
	g := max(gap(v.short.CPUMilli, v.limit.CPUMilli), gap(v.short.MemoryBytes, v.limit.MemoryBytes), gap(v.short.DiskBytes, v.limit.DiskBytes))
	if e.Best == "" || g < e.bestGap {
		e.Best, e.Short, e.bestGap, e.inUse = v.node, v.short, g, v.inUse
	}
}

// String says it in one line: "2 nodes: memory, 1 node: cordoned; best rejected: n3, 40 MiB memory short".
func (e Explanation) String() string {
	if e.Nodes == 0 {
		return "the cluster has no nodes"
	}
	reasons := make([]string, 0, len(e.Refused))
	for r := range e.Refused {
		reasons = append(reasons, r)
	}
	slices.SortFunc(reasons, func(a, b string) int {
		if d := e.Refused[b] - e.Refused[a]; d != 0 {
			return d
		}
		return strings.Compare(a, b)
	})
	for i, r := range reasons {
		noun := "nodes"
		if e.Refused[r] == 1 {
			noun = "node"
		}
		reasons[i] = fmt.Sprintf("%d %s: %s", e.Refused[r], noun, r)
	}
	text := strings.Join(reasons, ", ")
	if e.Chosen != "" {
		text = strings.TrimSuffix(fmt.Sprintf("%s is the best of %d nodes; %s", e.Chosen, e.Nodes, text), "; ")
	}
	if e.Best != "" && e.Chosen == "" {
		text += fmt.Sprintf("; best rejected: %s, %s", e.Best, e.shortfall())
	}
	return text
}

// RefusedError: no node, or not the one asked for, can take the request.
type RefusedError struct {
	Node        string // the one asked for; empty: any
	Explanation Explanation
}

func (e *RefusedError) Error() string {
	ex := e.Explanation
	switch {
	case e.Node == "":
		return "no node can take it: " + ex.String()
	case ex.Nodes == 0:
		return fmt.Sprintf("node %s: unknown", e.Node)
	case ex.Best != "":
		return fmt.Sprintf("node %s: not enough room: %s", e.Node, ex.shortfall())
	}
	for why := range ex.Refused {
		return fmt.Sprintf("node %s: %s", e.Node, why)
	}
	return fmt.Sprintf("node %s: refused", e.Node)
}

type lack struct{ what, amount string }

// lacks lists the resources that are short, least important first.
func lacks(r cluster.Resources) []lack {
	var l []lack
	if r.CPUMilli > 0 {
		l = append(l, lack{"cpu", fmt.Sprintf("%.4g CPU(s)", float64(r.CPUMilli)/1000)})
	}
	if r.DiskBytes > 0 {
		l = append(l, lack{"disk", sizeText(r.DiskBytes)})
	}
	if r.MemoryBytes > 0 {
		l = append(l, lack{"memory", sizeText(r.MemoryBytes)})
	}
	return l
}

func (e Explanation) shortfall() string {
	if e.inUse {
		return shortText(e.Short) + " short, by what is in use there"
	}
	return shortText(e.Short) + " short"
}

func shortText(r cluster.Resources) string {
	var parts []string
	for _, l := range lacks(r) {
		parts = append(parts, l.amount+" "+l.what)
	}
	return strings.ReplaceAll(strings.Join(parts, ", "), "CPU(s) cpu", "CPU(s)")
}

// sizeText rounds up: "0 MiB short" would be no help.
func sizeText(b uint64) string {
	const mib, gib = 1 << 20, 1 << 30
	if b >= 10*gib {
		return fmt.Sprintf("%.1f GiB", float64(b)/gib)
	}
	return fmt.Sprintf("%d MiB", b/mib+min(b%mib, 1))
}

// Retryable reports whether some node was refused for its state, its free capacity or its other containers, all of which may change.
// Labels, storage, platform and [Request.Refuse] count as permanent.
func (e *RefusedError) Retryable() bool { return e.Explanation.transient }
