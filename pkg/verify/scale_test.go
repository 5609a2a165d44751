package verify

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func BenchmarkCheck(b *testing.B) {
	for _, nodes := range []int{100, 1000} {
		s := Snapshot{Nodes: make([]Node, nodes), Containers: make([]cluster.Container, 0, 50*nodes)}
		for i := range s.Nodes {
			n := &s.Nodes[i]
			n.Name, n.State, n.Live = fmt.Sprint("n", i), cluster.NodeOnline, &cluster.NodeLive{}
			for range 50 {
				ctid := fmt.Sprint(101 + len(s.Containers))
				s.Containers = append(s.Containers, cluster.Container{CTID: ctid, Node: n.Name, Want: cluster.WantRunning, State: cluster.ContainerRunning})
				n.Live.Copies = append(n.Live.Copies, cluster.CopyInfo{CTID: ctid, State: cluster.CopyRunning})
			}
		}
		b.Run(fmt.Sprint(nodes, " nodes"), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Check(s)
			}
		})
	}
}
