package bulk

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestLowerRoleDoesNotTakeABatchOver(t *testing.T) {
	for role, repeats := range map[cluster.Role]bool{cluster.RoleOperator: false, cluster.RoleAdmin: true} {
		recordtest.State(t, func(tx *store.Tx) {
			b := cluster.Batch{ID: "1", Count: 1, State: cluster.JobFailed}
			b.Action, b.Role, b.Items = cluster.BatchStop, cluster.RoleAdmin, []cluster.BatchItem{{State: cluster.JobFailed}}
			tx.Batches().Put(b)
			Repeat(tx, b.ID, auth.Caller{Role: role}, time.Now())
			if b, _ = tx.Batches().Get(b.ID); b.State.Open() != repeats || b.Role != cluster.RoleAdmin {
				t.Errorf("repeated by an %s, it is %s and has the role %s", role, b.State, b.Role)
			}
		})
	}
}
