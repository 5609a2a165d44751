package scheduler

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The large containers of a full rack can go nowhere else. Six of the small ones, which can, have to make room.
func TestRoomIsMadeByContainersThatHaveSomewhereToGo(t *testing.T) {
	var s Snapshot
	add := func(node, storage string, gib uint64) string {
		id := fmt.Sprint(101 + len(s.Containers))
		s.Containers = append(s.Containers, Container{ID: id, Node: node, Storage: storage, Need: cluster.Resources{MemoryBytes: gib << 30}})
		return id
	}
	for i := range 10 {
		n := Node{Name: fmt.Sprint("n", i), State: cluster.NodeOnline, Draining: i == 0, Capacity: cluster.Resources{CPUMilli: 1000, MemoryBytes: 64 << 30}}
		if i < 5 {
			n.Storage = []cluster.Storage{{Name: "rack", ID: "1"}}
		}
		s.Nodes = append(s.Nodes, n)
		for k := 0; i > 0 && i < 5 && k < 16; k++ {
			add(n.Name, "rack", 3)
			add(n.Name, "", 1)
		}
	}
	goal := Goal{ID: add("n0", "rack", 6), How: Cold}
	r := Relocate(NewModel(s), []Goal{goal}, Latitude{MakeRoom: true})
	if len(r.Stuck) > 0 || len(r.Steps) != 7 {
		t.Errorf("%+v", r)
	}
}
