package scheduler

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The replicas' node has no disk left for a further copy.
func TestBalancePrefersTheStandby(t *testing.T) {
	var s Snapshot
	for _, name := range []string{"n1", "n2", "n3"} {
		s.Nodes = append(s.Nodes, Node{Name: name, State: cluster.NodeOnline, Capacity: cluster.Resources{CPUMilli: 8000, MemoryBytes: 8 << 30, DiskBytes: 100 << 30}})
	}
	need := cluster.Resources{CPUMilli: 1000, MemoryBytes: 3 << 30, DiskBytes: 40 << 30}
	for _, standby := range []string{"n2", "n3"} {
		s.Containers = []Container{{ID: "a", Node: "n1", Need: need, Fixed: "pinned", Standby: []string{standby}}, {ID: "b", Node: "n1", Need: need, Standby: []string{standby}}}
		m := NewModel(s)
		if p := Balance(m, Options{Effort: 1000}); len(p.Moves) != 1 || p.Moves[0].To != standby {
			t.Errorf("with the replica on %s: %+v", standby, p.Moves)
		}
		m.RemoveContainer("a")
		for _, n := range s.Nodes {
			m.SetNode(n)
		}
		if left := m.DiskLeft(standby) >> 30; left != 60 {
			t.Errorf("%d GiB are left beside one replica", left)
		}
	}
}
