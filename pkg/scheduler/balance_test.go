package scheduler

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// anyCluster has room, rules, racks, pools, and now and then a node that is to be emptied or is gone.
var anyCluster = rapid.Custom(func(t *rapid.T) Snapshot {
	s := Snapshot{CPUOvercommit: 2}
	n := rapid.IntRange(1, 7).Draw(t, "nodes")
	for i := range n {
		node := Node{Name: fmt.Sprint("n", i), State: cluster.NodeOnline, Capacity: res(4000*rapid.Uint64Range(1, 2).Draw(t, "cpus"), 1000*rapid.Uint64Range(1, 3).Draw(t, "memory"), 4000),
			Labels: map[string]string{"rack": fmt.Sprint(rapid.IntRange(0, 2).Draw(t, "rack"))}, Full: Load{CPU: 4}}
		switch rapid.IntRange(0, 9).Draw(t, "state") {
		case 0:
			node.Draining = true
		case 1:
			node.Cordoned = true
		case 2:
			node.State = cluster.NodeOffline
		case 3:
			node.Labels[cluster.PoolLabel] = "db"
		}
		s.Nodes = append(s.Nodes, node)
	}
	groups := []string{"web", "web@rack", "db"}
	for i := range rapid.IntRange(0, 24).Draw(t, "containers") {
		c := Container{ID: fmt.Sprint(i), Node: fmt.Sprint("n", rapid.IntRange(0, n-1).Draw(t, "on")), Load: Load{CPU: rapid.Float64Range(0, 2).Draw(t, "load")},
			Need: res(500*rapid.Uint64Range(0, 4).Draw(t, "cpus"), 50*rapid.Uint64Range(1, 8).Draw(t, "memory"), 10)}
		group := rapid.SampledFrom(groups).Draw(t, "group")
		switch rapid.IntRange(0, 9).Draw(t, "rule") {
		case 0, 1:
			c.Rules.AntiAffinity = []string{group}
		case 2:
			c.Rules.Affinity = []string{group}
		case 3:
			c.Rules.Spread = []string{group}
		case 4:
			c.Rules.Constraints = []string{"rack!=0"}
		case 5:
			c.Rules.Pool = "db"
		case 6:
			c.Fixed = "has a device"
		}
		s.Containers = append(s.Containers, c)
	}
	return s
})

// beside counts pairs of containers that anti-affinity forbids, as a person would.
func beside(s Snapshot) int {
	label := map[string]string{}
	for _, n := range s.Nodes {
		label[n.Name] = n.Labels["rack"]
	}
	pairs := 0
	for i, a := range s.Containers {
		for _, b := range s.Containers[:i] {
			for _, g := range a.Rules.AntiAffinity {
				same := a.Node == b.Node
				if strings.HasSuffix(g, "@rack") {
					same = label[a.Node] == label[b.Node]
				}
				if same && slices.Contains(b.Rules.AntiAffinity, g) {
					pairs++
				}
			}
		}
	}
	return pairs
}

// Whatever the cluster: a plan can be stopped after any step. No node that takes a container is over capacity then, nothing goes to a node
// that is closed, no rule is newly broken, the objective is no worse, no container moves twice; and the same seed gives the same plan.
func TestPlanIsSafe(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := anyCluster.Draw(t, "cluster")
		o := Options{Seed: rapid.Uint64().Draw(t, "seed"), Effort: rapid.SampledFrom([]int{-1, 3000}).Draw(t, "effort"), MaxMoves: rapid.IntRange(0, 8).Draw(t, "moves")}
		m := NewModel(s)
		plan := func() *Plan { return Balance(m, o) }
		if rapid.Bool().Draw(t, "evacuate") {
			plan = func() *Plan { return Evacuate(m, []string{"n0"}, o) }
			s.Nodes[0].Draining = true
		}
		p := plan()
		if again := plan(); !reflect.DeepEqual(p, again) {
			t.Fatalf("two plans:\n%+v\n%+v", p, again)
		}
		if o.MaxMoves > 0 && len(p.Moves) > o.MaxMoves {
			t.Fatalf("%d moves", len(p.Moves))
		}
		moved := map[string]bool{}
		before, pairs := NewModel(s).Objective(), beside(s)
		for k, mv := range p.Moves {
			i := slices.IndexFunc(s.Containers, func(c Container) bool { return c.ID == mv.Container })
			c := &s.Containers[i]
			if moved[c.ID] || c.Node != mv.From || c.Fixed != "" || mv.Why == "" {
				t.Fatalf("step %d: %+v", k, mv)
			}
			moved[c.ID] = true
			c.Node = mv.To
			to := s.Nodes[slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == mv.To })]
			used := promised(s)[mv.To]
			if to.State != cluster.NodeOnline || to.Cordoned || to.Draining || to.Labels[cluster.PoolLabel] != c.Rules.Pool ||
				used.MemoryBytes > to.Capacity.MemoryBytes || used.DiskBytes > to.Capacity.DiskBytes || used.CPUMilli > 2*to.Capacity.CPUMilli {
				t.Fatalf("step %d: %+v with %+v takes %+v", k, to, used, mv)
			}
			if now := beside(s); now > pairs {
				t.Fatalf("step %d puts two of a group together: %+v", k, mv)
			} else {
				pairs = now
			}
			after := NewModel(s).Objective()
			if after.Debt > before.Debt+1e-6 || before.Less(after) && !strings.HasPrefix(mv.Why, "makes room") && math.Abs(after.Score()-before.Score()) > 1e-6 {
				t.Fatalf("step %d, %+v: from %v to %v", k, mv, before, after)
			}
			if math.Abs(after.Score()-mv.After.Score()) > 1e-6 {
				t.Fatalf("step %d says %v, it is %v", k, mv.After, after)
			}
			before = after
		}
	})
}

// A model that was changed record by record is the same as one that was built at once.
func TestModelKeepsCount(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := anyCluster.Draw(t, "before"), anyCluster.Draw(t, "after")
		m := NewModel(a)
		for _, n := range a.Nodes {
			if rapid.Bool().Draw(t, "remove") {
				m.RemoveNode(n.Name)
			}
		}
		for _, c := range b.Containers {
			m.SetContainer(c)
		}
		for _, n := range b.Nodes {
			m.SetNode(n)
		}
		for _, n := range a.Nodes[min(len(b.Nodes), len(a.Nodes)):] {
			m.RemoveNode(n.Name)
		}
		for _, c := range a.Containers[min(len(b.Containers), len(a.Containers)):] {
			m.RemoveContainer(c.ID)
		}
		for _, got := range []*Model{m, m.Clone()} {
			want := NewModel(b)
			if g, w := got.Objective(), want.Objective(); math.Abs(g.Debt-w.Debt)+math.Abs(g.Heat-w.Heat)+math.Abs(g.Spread-w.Spread) > 1e-6 {
				t.Fatalf("got %v, want %v", g, w)
			}
			r := Request{Need: res(500, 100, 10), Rules: cluster.Rules{AntiAffinity: []string{"web@rack"}}}
			g, gerr := got.Place(r)
			w, werr := want.Place(r)
			if (gerr == nil) != (werr == nil) || gerr != nil && gerr.Error() != werr.Error() {
				t.Fatalf("place: %q %v, want %q %v", g, gerr, w, werr)
			}
		}
	})
}

// Two that wait for each other's room: neither can go first, so one is parked elsewhere or both stay. Nothing is ever over capacity.
func TestEvacuationMakesRoom(t *testing.T) {
	s := Snapshot{Nodes: []Node{online("a", res(9000, 1000, 1000), res(0, 0, 0)), online("b", res(9000, 1000, 1000), res(0, 0, 0)), online("c", res(9000, 1000, 1000), res(0, 0, 0))},
		Containers: []Container{{ID: "1", Node: "a", Need: res(1, 900, 1)}, {ID: "2", Node: "b", Need: res(1, 500, 1)}, {ID: "3", Node: "c", Need: res(1, 400, 1)}}}
	p := Evacuate(NewModel(s), []string{"a"}, Options{})
	if len(p.Stuck) > 0 || len(p.Moves) != 2 || !strings.HasPrefix(p.Moves[0].Why, "makes room") {
		t.Fatalf("got %+v", p)
	}
	s.Containers[1].Need = res(1, 700, 1)
	p = Evacuate(NewModel(s), []string{"a"}, Options{})
	if len(p.Stuck) != 1 || len(p.Moves) != 0 || !strings.Contains(p.Stuck[0].Why, "memory") {
		t.Fatalf("got %+v", p)
	}
}

// To be spread is a wish: a node becomes empty even if its containers must go where the others of their group are.
func TestSpreadKeepsNobody(t *testing.T) {
	web := cluster.Rules{Spread: []string{"web"}}
	s := Snapshot{Nodes: []Node{online("a", res(9000, 1000, 1000), res(0, 0, 0)), online("b", res(9000, 1000, 1000), res(0, 0, 0)), online("c", res(9000, 1000, 1000), res(0, 950, 0))},
		Containers: []Container{{ID: "0", Node: "a", Need: res(1, 100, 1), Rules: web}}}
	for i := range 5 {
		s.Containers = append(s.Containers, Container{ID: fmt.Sprint(i + 1), Node: "b", Need: res(1, 100, 1), Rules: web})
	}
	if p := Evacuate(NewModel(s), []string{"a"}, Options{}); len(p.Stuck) != 0 || len(p.Moves) != 1 {
		t.Errorf("got %+v", p)
	}
}

// A container does not return to a node that it is to avoid, and is no debt where it is, whatever it is to avoid.
func TestAvoid(t *testing.T) {
	s := Snapshot{Nodes: []Node{online("a", res(9000, 1000, 1000), res(0, 0, 0)), online("b", res(9000, 1000, 1000), res(0, 0, 0)), online("c", res(9000, 1000, 1000), res(0, 500, 0))},
		Containers: []Container{{ID: "1", Node: "a", Need: res(1, 100, 1), Avoid: []string{"a", "b"}}}}
	if o := NewModel(s).Objective(); o.Debt != 0 {
		t.Errorf("%v", o)
	}
	s.Nodes[0].Draining = true
	if p := Balance(NewModel(s), Options{}); len(p.Moves) != 1 || p.Moves[0].To != "c" {
		t.Errorf("got %+v", p)
	}
	s.Nodes[2].Cordoned = true
	if p := Balance(NewModel(s), Options{}); len(p.Stuck) != 1 || !strings.Contains(p.Stuck[0].Why, "1 node: left recently") {
		t.Errorf("got %+v", p)
	}
}

func TestCapacity(t *testing.T) {
	s := Snapshot{Nodes: []Node{online("a", res(9000, 1000, 1000), res(0, 0, 0)), online("b", res(9000, 1000, 1000), res(0, 300, 0))},
		Containers: []Container{{ID: "1", Node: "a", Need: res(1, 600, 1), Fixed: "is not running"}}}
	m := NewModel(s)
	if r := Capacity(m, Request{Need: res(1, 100, 1)}, 0); r.Count != 4+7 || r.Limits.Refused["memory"] != 2 {
		t.Errorf("got %+v", r)
	}
	if p := Lose(m, []string{"a"}); len(p.Stuck) != 0 || len(p.Moves) != 1 {
		t.Errorf("got %+v", p)
	}
	if p := Lose(m, []string{"a", "b"}); len(p.Stuck) != 1 {
		t.Errorf("got %+v", p)
	}
}
