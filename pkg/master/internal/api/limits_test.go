package api

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestLimitOfListedMoves(t *testing.T) {
	limittest.Try(t, "moves that the plans of a rolling job list", func(t *testing.T, n int64) error {
		plans := []cluster.Maintenance{{Moves: make([]cluster.PlannedMove, n-1)}, {Moves: make([]cluster.PlannedMove, 1)}}
		if limitMoves(plans); len(plans[0].Moves)+len(plans[1].Moves) == int(n) {
			return nil
		}
		if len(plans[1].Warnings) == 0 {
			t.Error("it is cut without a warning")
		}
		return errors.New("some are not listed")
	})
}

func TestLimitOfOpenedBackups(t *testing.T) {
	limittest.Try(t, "backups from before format 6 whose volumes a list shows", func(_ *testing.T, n int64) error {
		if older := len(toOpen(make([]cluster.StoredBackup, n+1))) - 1; older != int(n) {
			return fmt.Errorf("%d are opened", older)
		}
		return nil
	})
}
