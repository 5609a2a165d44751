package container

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/volume"
)

func rootOptions(c cluster.Container) tartree.Options {
	return tartree.Options{Tree: backup.RootTree, IDBase: c.IDBase}
}

// snapshot writes the archives. They count once the masters list them; otherwise they are pruned.
func (t *taskRun) snapshot(ctx context.Context) error {
	files, err := t.capture(ctx, t.c.Task.Memory)
	if err != nil {
		return err
	}
	if t.c.Task.Memory {
		if err := errors.Join(t.packMemory(ctx, nil), os.RemoveAll(t.imagesDir())); err != nil {
			return err
		}
	}
	return t.packFile(ctx, cluster.RootFile(t.c.Task.ID), backup.ManifestOf(t.c), files, rootOptions(t.c), nil)
}

// restoreSnapshot unpacks and verifies the snapshot beside the container, which runs on meanwhile. Only then does it end the container and
// swap the roots. With memory it leaves the container suspended.
func (t *taskRun) restoreSnapshot(ctx context.Context) error {
	c := t.c
	snap, ok := c.FindSnapshot(c.Task.Snapshot)
	if !ok {
		return fmt.Errorf("there is no snapshot %s", c.Task.Snapshot)
	}
	if c.Task.Memory {
		if err := t.linkMemory(ctx, snap); err != nil {
			return err
		}
	}
	stage, err := t.swapDir(c)
	if err != nil {
		return err
	}
	if err = t.stageSnapshot(ctx, snap, stage); err == nil {
		err = errors.Join(ctx.Err(), t.claim(ctx, c))
	}
	if err == nil {
		err = writeJSON(t.journalPath(c.CTID), taskJournal{ID: c.Task.ID, Result: t.result, Swap: &c})
	}
	if err != nil {
		t.removeScratch(stage)
		return errors.Join(err, removeIfThere(t.journalPath(c.CTID)))
	}
	t.Progress("replacing its files", 0, 0)
	if err = t.swapRoot(context.WithoutCancel(ctx), c, t.result); err == nil {
		return nil
	}
	if _, gone := os.Lstat(stageRoot(stage)); gone != nil { // only the end of the journal is missing
		t.result.Warning = err.Error()
		return nil
	}
	if _, gone := t.realRoot(context.WithoutCancel(ctx), c.CTID); gone == nil { // it has its own files still
		return errors.Join(err, removeIfThere(t.journalPath(c.CTID)))
	}
	t.dir = "" // both roots stay
	return fmt.Errorf("%w: %v", errSwapPending, err)
}

var errSwapPending = errors.New("its files could not be replaced; the node's agent finishes that when it is restarted")

// linkMemory verifies a snapshot's memory archive, and gives it the second name under which the next start consumes it.
func (t *taskRun) linkMemory(ctx context.Context, snap cluster.Snapshot) error {
	name := cluster.MemoryFile(snap.ID)
	progress := func(done, total uint64) { t.Progress("verifying memory", done, total) }
	err := t.readSnapshotFile(t.c, name, progress, func(in *backup.Reader) error {
		if err := t.canResume(ctx, t.c, in.Manifest); err != nil {
			return fmt.Errorf("%w; --no-memory restores only its files", err)
		}
		for ctx.Err() == nil {
			if _, err := in.Next(backup.MemoryTree); err == io.EOF {
				return nil
			} else if err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	dir, err := t.snapshotDir(t.c)
	if err != nil {
		return err
	}
	link := filepath.Join(dir, cluster.MemoryFile(t.c.Task.ID))
	if err := os.Link(filepath.Join(dir, name), link); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	t.result.Bytes = uint64(fileSize(link))
	return syncDir(dir)
}

// swapDir is where a snapshot is unpacked: on the file system of the root.
func (r *Runtime) swapDir(c cluster.Container) (string, error) {
	if c.Spec.Storage == "" {
		return r.scratchDir(c.CTID, c.Task.ID), nil
	}
	dir, err := r.snapshotDir(c)
	return filepath.Join(dir, fmt.Sprintf("%d.restore", c.Task.ID)), err
}

func oldRoot(stage string) string { return filepath.Join(stage, "old") }

func (t *taskRun) stageSnapshot(ctx context.Context, snap cluster.Snapshot, stage string) error {
	t.removeScratch(stage)
	root := stageRoot(stage)
	err := os.MkdirAll(stage, 0o700)
	if err == nil && t.c.Spec.Storage != "" {
		err = os.Mkdir(root, 0o755)
	} else if err == nil {
		root, err = t.reserveRoot(ctx, t.c, root)
	}
	if err != nil {
		return err
	}
	progress := func(done, total uint64) { t.Progress("unpacking", done, total) }
	err = t.readSnapshotFile(t.c, cluster.RootFile(snap.ID), progress, func(in *backup.Reader) error {
		return t.extractRoot(ctx, in, root, tartree.Options{MaxEntries: math.MaxInt})
	})
	if err != nil {
		return err
	}
	return syncFS(root)
}

// swapRoot ends the container and puts the staged root in the place of its own. It may be repeated after a crash at any point.
func (r *Runtime) swapRoot(ctx context.Context, c cluster.Container, result cluster.TaskResult) error {
	defer r.locks.lock(c.CTID)()
	stage, err := r.swapDir(c)
	if err != nil {
		return err
	}
	root, old := r.rootDir(c.CTID), oldRoot(stage)
	if c.Spec.Storage != "" {
		root = filepath.Join(filepath.Dir(filepath.Dir(stage)), "root")
	}
	if _, err := os.Lstat(stageRoot(stage)); err == nil {
		if err := errors.Join(r.clean(c.CTID), removeIfThere(r.statusFile(c.CTID))); err != nil {
			return err
		}
		if err := r.claim(ctx, c); errors.As(err, new(*volume.OwnedError)) { // the task was cancelled while this host was away
			return removeIfThere(r.journalPath(c.CTID))
		} else if err != nil {
			return err
		}
		err := failpoint.Do(ctx, failpoint.HostRetire, func() error { return renameDurably(root, old) })
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := failpoint.Do(ctx, failpoint.HostLive, func() error { return renameDurably(stageRoot(stage), root) }); err != nil {
			return errors.Join(err, renameDurably(old, root))
		}
	}
	if c.IsSuspended() && r.hasSnapshotFile(c, cluster.MemoryFile(c.Suspended.ID)) { // those processes belong to the old files
		if err := r.consume(ctx, c); err != nil {
			return err
		}
	}
	r.disk.forget(c.CTID)
	r.limitRoot(c)
	r.removeScratch(stage)
	return writeJSON(r.journalPath(c.CTID), taskJournal{ID: c.Task.ID, Done: true, Result: result})
}
