package move

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
)

// Preflight implements [migrate.SourceEngine]. A refusal wraps [cluster.Blockers].
func (e *Engine) Preflight(ctx context.Context, a migrate.Attempt) error {
	found, err := e.checkpoints.Blockers(ctx, a.Container, checkpoint.DumpPatience, a.Storage != nil)
	if err == nil && len(found) > 0 {
		err = found
	}
	if err == nil {
		err = e.checkpoints.AwaitComplete(ctx, a.Container.CTID) // it has just come here
	}
	if err != nil {
		return fmt.Errorf("%s cannot be moved live: %w", a.Container.CTID, err)
	}
	return nil
}

// Root implements [migrate.SourceEngine].
func (e *Engine) Root(a migrate.Attempt) string {
	root := e.copies.Root(a.Container)
	if !a.Copies(root.Volume) {
		return e.nothing()
	}
	dir, err := root.Mount(context.Background())
	if err != nil {
		e.logOf(a).Error("the root cannot be mounted", "err", err)
		return root.Path // a link, which no transfer follows
	}
	return dir
}

// KeepsInodes implements [migrate.InodeKeeper].
func (e *Engine) KeepsInodes(a migrate.Attempt) bool {
	return e.copies.Root(a.Container).KeepsInodes() && a.Arrived().Spec.Layout == cluster.LayoutImage
}

// Track implements [migrate.SourceEngine].
func (e *Engine) Track(_ context.Context, a migrate.Attempt) (rootsync.Tracker, error) {
	return e.boxes.Track(a.Container, e.Root(a), e.logOf(a))
}

// ConsoleLog implements [migrate.SourceEngine].
func (e *Engine) ConsoleLog(a migrate.Attempt) string { return e.consoles.LogFile(a.Container.CTID) }

// TargetCarries implements [migrate.Carrier].
func (e *Engine) TargetCarries(a migrate.Attempt, kinds []string) {
	e.source(a).Readers = append([]string{}, kinds...)
}

// UnlinkedBytes implements [migrate.Carrier].
func (e *Engine) UnlinkedBytes(ctx context.Context, a migrate.Attempt) (uint64, error) {
	return e.checkpoints.UnlinkedBytes(ctx, a.Container)
}

// Preview implements [migrate.Previewer].
func (e *Engine) Preview(ctx context.Context, a migrate.Attempt) ([]byte, error) {
	return e.checkpoints.Preview(ctx, a.Container)
}

// CopyMemory implements [migrate.SourceEngine].
func (e *Engine) CopyMemory(ctx context.Context, a migrate.Attempt) (memory.Source, error) {
	return e.source(a).CopyMemory(ctx)
}

// ReadMemory implements [migrate.SourceEngine].
func (e *Engine) ReadMemory(a migrate.Attempt) (func(id, first uint64, buf []byte) error, error) {
	return e.checkpoints.Dumper(a.ID, a.Container, e.logOf(a)).ReadMemory()
}

// Arm implements [migrate.SourceEngine].
func (e *Engine) Arm(ctx context.Context, a migrate.Attempt) error {
	defer e.beforeFreeze()
	return e.source(a).Arm(ctx)
}

// Throttle implements [migrate.SourceEngine].
func (e *Engine) Throttle(ctx context.Context, a migrate.Attempt, share float64) error {
	return failed("throttle", a, e.source(a).Throttle(ctx, share))
}

// Freeze implements [migrate.SourceEngine].
func (e *Engine) Freeze(ctx context.Context, a migrate.Attempt) error {
	if err := e.source(a).Freeze(ctx); err != nil {
		return errors.Join(failed("freeze", a, err), e.Thaw(context.WithoutCancel(ctx), a))
	}
	return nil
}

// Halt implements [migrate.SourceEngine].
func (e *Engine) Halt(ctx context.Context, a migrate.Attempt) error {
	if _, st, _, err := e.boxes.Running(a.Container.CTID); err != nil || st == libcontainer.Stopped {
		return err
	}
	return e.lifecycle.Stop(ctx, a.Container)
}

// Dump implements [migrate.SourceEngine].
func (e *Engine) Dump(ctx context.Context, a migrate.Attempt, dir string, last *memory.Round, ready func(string) error) (memory.Sent, error) {
	sent, err := e.source(a).Dump(ctx, dir, last, ready)
	return sent, failed("dump", a, classified(ctx, err))
}

// EndDump implements [migrate.SourceEngine].
func (e *Engine) EndDump(ctx context.Context, a migrate.Attempt) error {
	return classified(ctx, e.source(a).EndDump(ctx))
}

// Thaw implements [migrate.SourceEngine].
func (e *Engine) Thaw(ctx context.Context, a migrate.Attempt) error {
	defer e.copies.Lock(a.Container.CTID)()
	defer e.endSource(a)
	return e.source(a).Thaw(ctx)
}

// Forward implements [migrate.SourceEngine].
func (e *Engine) Forward(_ context.Context, a migrate.Attempt) error {
	defer e.endSource(a)
	return e.source(a).Forward()
}

// Destroy implements [migrate.SourceEngine].
func (e *Engine) Destroy(ctx context.Context, a migrate.Attempt) error {
	return e.end(ctx, a, func(name cluster.CopyName) error {
		return e.lifecycle.Remove(ctx, name.CTID, name.Epoch, a.Storage != nil)
	})
}

// end lets go of the copy that an attempt has moved away, and has dispose deal with it.
func (e *Engine) end(ctx context.Context, a migrate.Attempt, dispose func(cluster.CopyName) error) error {
	e.endSource(a)
	rec, ok, err := e.copies.Held(a.Container.CTID)
	if err != nil {
		return failed("destroy", a, err)
	}
	d := e.checkpoints.Dumper(a.ID, a.Container, e.logOf(a))
	err = d.Close(ctx)
	// A copy of a later epoch came back here since: it is not the one that this attempt moved away.
	if ok && rec.Epoch <= a.Epoch {
		d.Disown()
		err = errors.Join(err, dispose(cluster.CopyName{CTID: rec.CTID, Epoch: rec.Epoch}))
	}
	return failed("destroy", a, errors.Join(err, os.RemoveAll(e.checkpoints.ImageDir(a.ID))))
}
