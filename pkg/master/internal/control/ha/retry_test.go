package ha

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestRetryWaitsForATask(t *testing.T) {
	c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, RunGen: 1, Failed: 1, State: cluster.ContainerStopped, Want: cluster.WantRunning,
		Spec: cluster.Spec{HA: true}, Failover: cluster.Failover{Leaving: true, Order: 1}}
	r := &session.Report{Copies: []session.CopyReport{{CTID: "101", Epoch: 1, State: cluster.CopyStopped, RunGen: 1}}}
	for _, open := range []bool{true, false} {
		c.Task = cluster.Task{Kind: cluster.TaskDeleteVolume, Open: open}
		st := recordtest.State(t, func(tx *store.Tx) { tx.Containers().Put(c) })
		steps, _ := new(Controller).Retries(st, session.Snapshot{Nodes: map[string]*session.Report{"n1": r.Index()}}, time.Unix(1e9, 0))
		if (len(steps) == 0) != open {
			t.Errorf("open task: %t, %d steps", open, len(steps))
		}
	}
}
