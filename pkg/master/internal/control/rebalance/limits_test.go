package rebalance

import (
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

func TestLimitOfMoves(t *testing.T) {
	limittest.Try(t, "moves of a plan of rebalancing", func(t *testing.T, n int64) error {
		p := Record(&scheduler.Plan{Moves: make([]scheduler.Move, n)}, time.Now())
		if len(p.Steps) == int(n) {
			return nil
		}
		if len(p.Warnings) == 0 {
			t.Error("it is cut without a warning")
		}
		return fmt.Errorf("%d steps", len(p.Steps))
	})
}
