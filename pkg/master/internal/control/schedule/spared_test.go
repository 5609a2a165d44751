package schedule

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestLimitOfSparedBackups(t *testing.T) {
	limittest.Try(t, "spared backups that are listed for a repository", func(t *testing.T, n int64) error {
		var r cluster.Repository
		for i := range n {
			b := cluster.SparedBackup{}
			b.CTID, b.ID = "101", fmt.Sprintf("%08x", i)
			r.Prune.Spared = append(r.Prune.Spared, b)
		}
		noteSpared(recordtest.State(t, func(tx *store.Tx) {
			tx.SetMeta(store.Meta{Format: cluster.Format6})
			tx.Containers().Put(cluster.Container{CTID: "101"})
		}), &r)
		if len(r.Spared) != int(n) {
			return fmt.Errorf("%d are listed", len(r.Spared))
		}
		return nil
	})
}
