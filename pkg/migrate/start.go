package migrate

import (
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A target proves before its vote that it can start the container, and gives the container back to the operator if that fails all the same.

// StartProver is a [TargetEngine] that can find out whether the container would start here. Nothing of the container runs for that, and
// nothing of it reaches a network.
type StartProver interface {
	// TryStart does all of a start but to execute init, and undoes it. With staged it uses the files that have arrived, and leaves them as they are.
	TryStart(ctx context.Context, a Attempt, staged bool) error
	// CheckNetworks tells whether the container's networks are still here. It is quick enough for a freeze.
	CheckNetworks(a Attempt) error
}

func (t *Target) tryStart(ctx context.Context, staged bool) error {
	if t.prover == nil {
		return nil
	}
	return cannotStart(t.prover.TryStart(ctx, t.attempt, staged))
}

func (t *Target) checkNetworks() error {
	if t.prover == nil {
		return nil
	}
	return cannotStart(t.prover.CheckNetworks(t.attempt))
}

func cannotStart(err error) error {
	if err != nil {
		return fmt.Errorf("the container cannot be started there: %w", err)
	}
	return nil
}

// After the commit a start is tried startTries times, startPause apart.
const (
	startTries = 3
	startPause = 300 * time.Millisecond
)

// startAnew starts the container from its files, which are live. A failure ends the migration like a success, since only that unlocks the
// container; the figures tell of it.
func (t *Target) startAnew(ctx context.Context) error {
	for try := 1; ; try++ {
		if err := t.cfg.WaitLease(ctx); err != nil {
			return err
		}
		err := t.cfg.ColdStart(ctx, t.attempt, t.newEpoch())
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		t.log.Error("the container cannot be started after the commit", "try", try, "err", err)
		if try == startTries {
			t.notStarted(err)
			return nil
		}
		if err := sleep(ctx, startPause); err != nil {
			return err
		}
	}
}

// notStarted notes the failure, which the journal's last record makes durable.
func (t *Target) notStarted(err error) {
	t.set(func(st *Status) {
		s := cluster.MigrationStats{NotStarted: true, Lost: fmt.Sprintf("it could not be started on %s after its move: %v", t.cfg.Node, err)}
		if st.Stats != nil {
			s.MemoryLost = st.Stats.MemoryLost
		}
		st.Stats = &s
	})
}
