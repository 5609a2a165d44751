package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// measured has 1000 MiB, of which the host uses some.
func measured(name string, hostMiB float64, labels ...string) Node {
	n := online(name, res(8000, 1000, 1000), cluster.Resources{})
	n.Full.Memory, n.Load.Memory = 1000*mib, hostMiB*mib
	n.Labels, _, _ = cluster.ParseLabels(labels)
	return n
}

func using(id, node string, usedMiB float64, prefer ...string) Container {
	return Container{ID: id, Node: node, Need: res(10, 10, 1), Load: Load{Memory: usedMiB * mib}, Rules: cluster.Rules{Prefer: prefer}}
}

func TestMemoryInUseRefuses(t *testing.T) {
	m := NewModel(Snapshot{Nodes: []Node{measured("n1", 500)}, Containers: []Container{using("101", "n1", 400)}})
	if err := m.Check(Request{Need: res(1, 1, 1), Load: Load{Memory: 50 * mib}}, "n1"); err != nil {
		t.Error(err)
	}
	if err := m.Check(Request{Need: res(1, 1, 1), Load: Load{Memory: 60 * mib}}, "n1"); err == nil || !strings.Contains(err.Error(), "10 MiB memory short, by what is in use") {
		t.Error(err)
	}
	m.SetNode(measured("n1", 600))
	if err := m.Check(Request{Need: res(1, 1, 1)}, "n1"); err != nil || m.Objective().Debt != 0 || m.Objective().Heat == 0 {
		t.Errorf("a full node and a stopped container: %v, %v", err, m.Objective())
	}
}

func TestNoPlanExceedsRealMemory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s Snapshot
		used := map[string]float64{}
		for n := range rapid.IntRange(2, 4).Draw(t, "nodes") {
			name := fmt.Sprint("n", n)
			used[name] = float64(rapid.IntRange(0, 300).Draw(t, "host"))
			s.Nodes = append(s.Nodes, measured(name, used[name]))
			for range rapid.IntRange(0, 4).Draw(t, "containers") {
				size := float64(rapid.IntRange(1, 300).Draw(t, "use"))
				s.Containers, used[name] = append(s.Containers, using(fmt.Sprint(101+len(s.Containers)), name, size)), used[name]+size
			}
		}
		m := NewModel(s)
		plan := Evacuate(m, []string{"n0"}, Options{})
		if rapid.Bool().Draw(t, "balance") {
			plan = Balance(m, Options{Effort: 2000})
		}
		for _, mv := range plan.Moves {
			c, _ := m.Container(mv.Container)
			used[mv.From] -= c.Load.Memory / mib
			if used[mv.To] += c.Load.Memory / mib; used[mv.To] > 950 {
				t.Fatalf("%s has %v MiB in use after %+v", mv.To, used[mv.To], mv)
			}
		}
	})
}

func TestPreferences(t *testing.T) {
	ssd := Request{Need: res(10, 10, 1), Load: Load{Memory: 10 * mib}, Rules: cluster.Rules{Prefer: []string{"disk=ssd", "rack!=r1"}}}
	for want, nodes := range map[string][]Node{
		"both":   {measured("none", 0, "rack=r1"), measured("one", 100), measured("both", 600, "disk=ssd")},
		"cool":   {measured("cool", 100, "rack=r1"), measured("hot", 850, "disk=ssd")},
		"anyhow": {measured("anyhow", 900, "rack=r1")},
	} {
		if got, _, err := Place(Snapshot{Nodes: nodes}, ssd); got != want {
			t.Errorf("placed on %q, not %s: %v", got, want, err)
		}
	}
	moves := func(s Snapshot) (all string) {
		for _, mv := range Balance(NewModel(s), Options{Effort: 20000}).Moves {
			all += mv.Container + " to " + mv.To + ": " + mv.Why
		}
		return all
	}
	nodes := []Node{measured("n1", 0, "disk=ssd"), measured("n2", 0)}
	if got := moves(Snapshot{Nodes: nodes, Containers: []Container{using("101", "n1", 300, "disk=ssd"), using("102", "n2", 300, "disk=ssd")}}); got != "102 to n1: it prefers n1" {
		t.Errorf("a preference against evenness: %q", got)
	}
	if got := moves(Snapshot{Nodes: nodes, Containers: []Container{using("101", "n1", 450, "disk=ssd"), using("102", "n1", 450, "disk=ssd")}}); !strings.Contains(got, "to n2: memory use of n1") {
		t.Errorf("a preference against heat: %q", got)
	}
	three := Snapshot{Nodes: []Node{measured("n1", 0), measured("n2", 0), measured("n3", 400, "disk=ssd")}, Containers: []Container{using("101", "n1", 10, "disk=ssd")}}
	if p := Evacuate(NewModel(three), []string{"n1"}, Options{}); len(p.Moves) != 1 || p.Moves[0].To != "n3" {
		t.Errorf("evacuation: %+v", p.Moves)
	}
}
