package recovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestFormerRootsAreNamed(t *testing.T) {
	const old = "/nfs/101/snapshots/5.restore/old"
	nfs := cluster.Storage{Name: "nfs"}
	c := cluster.Container{CTID: "101", Node: "n1", State: cluster.ContainerStopped, Adopt: true, Spec: cluster.Spec{Storage: "nfs"}}
	st := recordtest.State(t, func(tx *store.Tx) {
		tx.Nodes().Put(cluster.Node{Name: "n1", Info: cluster.NodeInfo{Storage: []cluster.Storage{nfs}}})
		tx.Containers().Put(c)
	})
	for _, d := range []cluster.StorageDirectory{{HalfSwapped: old}, {HasRoot: true, FormerRoots: []string{old}}} {
		d.CTID, d.Path, d.Epoch = "101", "/nfs/101", 4
		p := Planner{Storages: []Storage{NewStorage(nfs, "n2", []cluster.StorageDirectory{d})}}
		cp := p.recorded(st, c, false)
		if (cp.Problem == "") != d.HasRoot {
			t.Errorf("%+v: %q", d, cp.Problem)
		}
		for _, said := range []string{fmt.Sprint(cp.Problem, cp.Notes), fmt.Sprint(p.Findings(st))} {
			if !strings.Contains(said, old) || strings.Contains(said, "does not have") {
				t.Errorf("%+v: %s", d, said)
			}
		}
	}
}

func TestUnlistedVolumeIsNamed(t *testing.T) {
	st := recordtest.State(t, func(tx *store.Tx) {
		tx.Containers().Put(cluster.Container{CTID: "101", Node: "n1", State: cluster.ContainerStopped, Spec: cluster.Spec{Volumes: []cluster.Volume{{Name: "new"}}}})
	})
	r := &session.Report{}
	r.Inventory.Records = map[string][]cluster.CopyRecord{"101": {{Role: cluster.HeldInPart, Unlisted: []string{"/v/101/new", "/v/101/d"}}}}
	p := Planner{Seen: session.Snapshot{Nodes: map[string]*session.Report{"n1": r}}}
	if all := p.Findings(st); len(all) != 1 || !strings.Contains(all[0].Text, "/v/101/d") {
		t.Errorf("%+v", all)
	}
}
