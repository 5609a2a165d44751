package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestPromotionLeavesSnapshotsBehind(t *testing.T) {
	c := cluster.Container{Node: "n1", Epoch: 5, Snapshots: []cluster.Snapshot{{ID: 1}}, Suspended: cluster.Snapshot{ID: 2}, Replica: cluster.Replica{Node: "n2", Since: 4}}
	all := []Standby{{Node: "n2", Held: cluster.HeldReplica{CopyName: cluster.CopyName{Epoch: 3}, Complete: true, Age: time.Minute}}}
	if p, err := Choose(c, all, 0); err == nil {
		t.Fatalf("a replica of another history was chosen: %+v", p)
	}
	all[0].Held.Epoch = 4
	p, err := Choose(c, all, 20*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	Promote(&c, cluster.Node{Name: p.To}, p, time.Now())
	for _, word := range []string{"at most 40s", "1 snapshot(s)", "saved memory"} {
		if !strings.Contains(c.Failover.Data, word) {
			t.Errorf("%q lacks %q", c.Failover.Data, word)
		}
	}
	if len(c.SnapshotFiles()) > 0 || !c.Keeps("n1", 5) || !c.Keeps("n1-rejoined", 5) || c.Keeps("n3", 6) {
		t.Errorf("%+v", c)
	}
}
