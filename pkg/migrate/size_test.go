package migrate_test

import (
	"context"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
)

// slowMemory takes longer over a round of memory than over the files.
type slowMemory struct{ *nodetest.Runtime }

type slowRounds struct{ memory.Source }

func (e slowMemory) CopyMemory(ctx context.Context, a migrate.Attempt) (memory.Source, error) {
	s, err := e.Runtime.CopyMemory(ctx, a)
	return slowRounds{s}, err
}

func (s slowRounds) Copy(ctx context.Context, round *memory.Round) (memory.Sent, error) {
	time.Sleep(200 * time.Millisecond)
	return s.Source.Copy(ctx, round)
}

type sizing struct {
	*nodetest.Runtime
	t *testing.T
}

func (e sizing) Prepare(ctx context.Context, a migrate.Attempt, store *pagestore.Store) error {
	if processes, _ := store.Private(); processes == 0 {
		e.t.Error("the restore is prepared before any memory has come")
	}
	return e.Runtime.Prepare(ctx, a, store)
}

// A large container that is taken for a small one has all its memory written under the freeze.
func TestRestoreIsPreparedForTheRealSize(t *testing.T) {
	s := newStage(t, func(s *stage) { s.from, s.to = slowMemory{s.src}, sizing{s.dst, t} })
	if m := s.until("the end", over); m.Phase != cluster.PhaseDone {
		t.Errorf("ended in %s: %s", m.Phase, m.Reason)
	}
}
