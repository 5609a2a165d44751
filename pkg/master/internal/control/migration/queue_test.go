package migration

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestLimitOfTheQueue(t *testing.T) {
	limittest.Try(t, "queued migrations", func(t *testing.T, n int64) error {
		var before []func(*store.Tx)
		for i := range n - 1 {
			before = append(before, func(tx *store.Tx) {
				tx.Migrations().Put(cluster.Migration{ID: fmt.Sprint(i + 1), Phase: cluster.PhasePending})
			})
		}
		if full(recordtest.State(t, before...)) {
			return errors.New("the queue is full")
		}
		return nil
	})
}
