package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestTallyCountsFallbacksAndNamesRehearsals(t *testing.T) {
	for want, job := range map[string]cluster.Maintenance{
		"2 of 2 moves done, 1 of them by a restart or a stop": {Kind: cluster.Evacuation, Moves: []cluster.PlannedMove{{State: cluster.MoveDone}, {State: cluster.MoveFellBack}}},
		"1 of 1 moves rehearsed, nothing was moved":           {Kind: cluster.Rehearsal, Moves: []cluster.PlannedMove{{State: cluster.MoveRehearsed}}},
	} {
		job.ID, job.State, job.Started = "1", cluster.JobDone, time.Unix(1, 0)
		st := recordtest.State(t, func(tx *store.Tx) { tx.Maintenance().Put(job) })
		if got := fmt.Sprint(endedJobs(st)); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
