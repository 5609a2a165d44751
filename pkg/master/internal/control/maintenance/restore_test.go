package maintenance

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestPlannedStartWaitsForATask(t *testing.T) {
	st := recordtest.State(t, func(tx *store.Tx) {
		tx.Containers().Put(cluster.Container{CTID: "101", Node: "n1", State: cluster.ContainerStopped, Want: cluster.WantStopped,
			Task: cluster.Task{Kind: cluster.TaskDeleteVolume, Open: true}})
	})
	r := &run{planner: &planner{job: &cluster.Maintenance{}}, st: st, writes: writesPerPass}
	if r.start(&cluster.PlannedStart{CTID: "101", State: cluster.JobQueued}); r.writes != writesPerPass {
		t.Error("it would be started while its volume is deleted")
	}
}
