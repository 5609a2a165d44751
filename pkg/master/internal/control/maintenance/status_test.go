package maintenance

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Four small moves take two seconds each, two at a time.
func TestFirstETA(t *testing.T) {
	st := recordtest.State(t, func(tx *store.Tx) {
		tx.Migrations().Put(cluster.Migration{ID: "1", Phase: cluster.PhaseSwitch})
	})
	move := cluster.PlannedMove{To: "n2", State: cluster.MovePending, Estimate: cluster.MoveCost{Bytes: 2 << 20}}
	job := cluster.Maintenance{State: cluster.JobRunning, Started: time.Now(), Moves: []cluster.PlannedMove{move, move, move, move}}
	job.Moves[0].State, job.Moves[0].Migration = cluster.MoveRunning, "1"
	if eta := Status(st, session.Snapshot{}, job, job.Started.Add(1500*time.Millisecond)).ETA; eta != 0 {
		t.Errorf("before any move has ended: %v", eta)
	}
	job.Moves[1].State, job.Moves[1].Committed = cluster.MoveDone, true
	if eta := Status(st, session.Snapshot{}, job, job.Started.Add(2*time.Second)).ETA; eta < time.Second || eta > 4*time.Second {
		t.Errorf("after the first: %v, want about 2s", eta)
	}
}
