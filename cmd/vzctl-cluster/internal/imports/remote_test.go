package imports

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfRounds(t *testing.T) {
	limittest.Try(t, "rounds of `--from` while the original runs", func(_ *testing.T, n int64) error {
		for round := 1; round < int(n); round++ {
			if settled(round, 1<<40>>round, 2<<40>>round) {
				return fmt.Errorf("stopped after round %d", round)
			}
		}
		return nil
	})
}
