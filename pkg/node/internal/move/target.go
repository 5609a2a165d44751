package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Prepare implements [migrate.TargetEngine].
func (e *Engine) Prepare(ctx context.Context, a migrate.Attempt, memory *pagestore.Store) error {
	defer e.copies.Lock(a.Container.CTID)()
	t, err := e.prepare(ctx, a, memory)
	if err == nil {
		t.MakeAhead(memory)
	}
	return failed("prepare", a, err)
}

func (e *Engine) prepare(ctx context.Context, a migrate.Attempt, memory *pagestore.Store) (*checkpoint.Restorer, error) {
	ctid := a.Container.CTID
	if t, _ := e.target(a); t != nil {
		return t, nil
	}
	if _, ok := e.Staged(a); !ok {
		return nil, errors.New("nothing is staged")
	}
	if err := e.mayReceive(a); err != nil {
		return nil, err
	}
	// What a killed agent left of an earlier try must not come among the restored.
	if err := errors.Join(e.checkpoints.EndRestore(ctx, a.ID), e.boxes.Clean(ctid)); err != nil {
		return nil, err
	}
	// Without a root the record counts for nothing. It is written now, so that the freeze has no syncs for it.
	if err := copies.WriteRecord(e.copies.ConfPath(ctid), copies.RecordOf(arriving(a))); err != nil {
		return nil, err
	}
	b, err := e.boxes.Box(a.Arrived(), sandbox.Arrive)
	if err != nil {
		return nil, err
	}
	b.Volumes = e.staged(a)
	t, err := e.checkpoints.Restorer(ctx, a.ID, b, memory, e.logOf(a))
	if err != nil {
		return nil, errors.Join(err, e.boxes.Clean(ctid))
	}
	e.setTarget(a, t)
	return t, nil
}

// Expect implements [migrate.Previewer].
func (e *Engine) Expect(_ context.Context, a migrate.Attempt, preview []byte) error {
	defer e.copies.Lock(a.Container.CTID)()
	if t, _ := e.target(a); t != nil {
		return t.Expect(preview)
	}
	return nil
}

// AwaitMemory implements [migrate.TargetEngine].
func (e *Engine) AwaitMemory(ctx context.Context, a migrate.Attempt) error {
	defer e.copies.Lock(a.Container.CTID)()
	if t, _ := e.target(a); t != nil {
		defer e.beforeFreeze()
		return t.AwaitMemory(ctx)
	}
	return nil
}

// Restore implements [migrate.TargetEngine].
func (e *Engine) Restore(ctx context.Context, a migrate.Attempt, dir string, memory *pagestore.Store, begun func()) error {
	defer e.copies.Lock(a.Container.CTID)()
	t, err := e.prepare(ctx, a, nil)
	if err != nil {
		return failed("restore", a, err)
	}
	if err := t.Restore(ctx, dir, memory, begun); err != nil {
		return errors.Join(failed("restore", a, classified(ctx, err)), e.endRestore(a, t))
	}
	return nil
}

// Release implements [migrate.TargetEngine].
func (e *Engine) Release(ctx context.Context, a migrate.Attempt, epoch cluster.Epoch, announced func()) (err error) {
	defer e.copies.Lock(a.Container.CTID)()
	t, _ := e.target(a)
	commit := func() error { return e.makeLive(ctx, a, epoch, t != nil) }
	if t != nil && t.Restoring() {
		e.meters.SpareDisk(a.Container.CTID)
		if err = t.Release(ctx, commit, announced); t.Released {
			e.setTarget(a, nil)
		}
	} else {
		err = e.checkpoints.FinishRelease(ctx, a.ID, a.Arrived(), commit)
	}
	if errors.Is(err, checkpoint.ErrLost) {
		err = fmt.Errorf("%w (%w)", migrate.ErrLost, err)
	}
	if err == nil || errors.Is(err, migrate.ErrLost) { // either way its root is in place
		err = cmp.Or(e.endRelease(a), err)
	}
	return failed("release", a, err)
}

// makeLive turns the staged volumes into the container's under the new epoch. The record is durable before the root counts. The new names
// are not, until endRelease: if the power fails the same files may be staged again, and the journal has them released once more. Idempotent.
// prepared: this agent has written the record for the next epoch.
func (e *Engine) makeLive(ctx context.Context, a migrate.Attempt, epoch cluster.Epoch, prepared bool) error {
	c := a.Arrived()
	c.Epoch = epoch
	rec, held, err := e.copies.Held(c.CTID)
	switch _, staged := e.Staged(a); {
	case err != nil:
		return err
	case held && rec.Epoch <= a.Epoch:
		return fmt.Errorf("this host holds a copy of epoch %d", rec.Epoch)
	case held: // a former agent has come as far as here, or farther
		if rec.Epoch < epoch { // the host has booted since, and the masters have moved on
			rec.Epoch, rec.Spec.Epoch = epoch, epoch
			err = e.copies.Record(ctx, rec)
		}
		if err != nil || len(c.Spec.Volumes) == 0 || !sys.Exists(e.stage(a)) {
			return err
		}
		c.Epoch = rec.Epoch // a power failure may have undone one rename and not the next
	case !staged:
		return errors.New("nothing is staged")
	case prepared && epoch == a.Epoch+1:
		err = failpoint.Do(ctx, failpoint.HostRecord, func() error { return nil })
	default:
		err = e.copies.Record(ctx, copies.RecordOf(c))
	}
	if err != nil {
		return err
	}
	return e.copies.Commit(ctx, c, e.staged(a))
}

// endRelease makes the new names durable, and removes the staging directory. Not before the tasks are adopted: until then only that
// directory tells the sweep that they are no remains. Idempotent.
func (e *Engine) endRelease(a migrate.Attempt) error {
	if err := e.copies.SyncCommit(a.Container.CTID, e.stage(a)); err != nil {
		return err
	}
	if e.copies.Limit(a.Arrived()); a.Standby {
		e.standby.Arrived(a.Container.CTID)
	}
	return e.copies.RemoveStage(e.stage(a))
}

// Complete implements [migrate.TargetEngine].
func (e *Engine) Complete(ctx context.Context, a migrate.Attempt) (bool, error) {
	return lazypages.Watch(ctx, e.boxes.MemoryRecord(a.Container.CTID))
}
