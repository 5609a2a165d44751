package task

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/swap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/volume"
)

// restoreSnapshot unpacks and verifies the snapshot beside the container, which runs on meanwhile. Only then does it end the container and
// swap the volumes. With memory it leaves the container suspended.
func (t *taskRun) restoreSnapshot(ctx context.Context) error {
	c := t.c
	if c.Task.Rebuild != nil {
		return t.rebuild(ctx)
	}
	if c.Task.Source.ID != "" {
		return t.replaceFiles(ctx, func(read func(capture.Source) error) error { return t.readStored(ctx, read) })
	}
	snap, ok := c.FindSnapshot(c.Task.Snapshot)
	if !ok {
		return fmt.Errorf("there is no snapshot %s", c.Task.Snapshot)
	}
	if err := t.refuseDataLoss(ctx); err != nil {
		return err
	}
	check := func() error { return nil }
	if c.Task.Memory {
		var err error
		if check, err = t.linkMemory(ctx, snap); err != nil {
			return err
		}
		t.warnOfBinds()
	}
	return t.replaceFiles(ctx, func(read func(capture.Source) error) error {
		if err := t.readSnapshot(snap, read); err != nil {
			return err
		}
		return filesOnly(check()) // the container has run meanwhile
	})
}

// warnOfBinds is for what no check finds: a program also remembers files that it has closed.
func (t *taskRun) warnOfBinds() {
	for _, b := range t.c.Spec.Binds {
		if !b.ReadOnly {
			t.warn("the bind mount " + b.MountPoint + " is not rolled back, and a program that remembers older files there can damage them: " +
				"if one has written there since the snapshot, run 'stop --force " + t.c.CTID + "' and start it")
		}
	}
}

// filesOnly adds the way out to the reason why a snapshot's memory cannot be restored, if there is one.
func filesOnly(why error) error {
	if why == nil {
		return nil
	}
	return fmt.Errorf("%w; --no-memory restores only its files", why)
}

// opener gives read the files of a snapshot or a backup.
type opener func(read func(capture.Source) error) error

// replaceFiles leaves the container alone until the new files are complete, verified and durable.
func (t *taskRun) replaceFiles(ctx context.Context, open opener) error {
	c := t.c
	set, err := t.stageFiles(ctx, open)
	if err == nil && c.ReplacesOnlyRoot() && c.Task.Rebuild == nil { // a rebuild has done that before it saved the root
		if err = t.shutDown(ctx); err == nil {
			err = t.refuseDataLoss(ctx)
		}
	}
	if err == nil {
		err = errors.Join(ctx.Err(), t.copies.Claim(ctx, c))
	}
	if err == nil {
		err = sys.WriteJSON(t.journalPath(c.CTID), taskJournal{ID: c.Task.ID, Result: t.result, Swap: &c})
	}
	if err != nil {
		t.removeSwapDirs(c)
		return errors.Join(err, sys.RemoveIfThere(t.journalPath(c.CTID)))
	}
	t.Progress("replacing its files", 0, 0)
	switch err = t.swapVolumes(context.WithoutCancel(ctx), c, t.result); {
	case err == nil:
		return nil
	case set.Done(): // only the end of the journal is missing
		t.warn(err.Error())
		return nil
	case set.Untouched():
		return errors.Join(err, sys.RemoveIfThere(t.journalPath(c.CTID)))
	}
	t.dir = "" // the old and the new files stay
	return fmt.Errorf("%w: %v", errSwapPending, err)
}

var (
	errSwapPending = errors.New("its files are not replaced yet; the node's agent tries again, at the latest when it is restarted")
	errNoRoots     = errors.New("the disk with its root is missing; mount it")
)

// linkMemory verifies a snapshot's memory archive, and gives it the second name under which the next start consumes it.
// It returns the archive's [checkpoint.Engine.SavedCheck].
func (t *taskRun) linkMemory(ctx context.Context, snap cluster.Snapshot) (check func() error, err error) {
	name, images := cluster.MemoryFile(snap.ID), t.imagesDir()
	if err := errors.Join(os.MkdirAll(t.dir, 0o700), sys.EmptyDir(images)); err != nil {
		return nil, err
	}
	progress := func(done, total uint64) { t.Progress("verifying memory", done, total) }
	err = t.readSnapshotFile(t.c, name, progress, func(in *backup.Reader) error {
		if err := t.canResume(ctx, t.c, in.Manifest); err != nil {
			return filesOnly(err)
		}
		for ctx.Err() == nil {
			h, err := in.Next(backup.MemoryTree)
			if err == io.EOF {
				return nil
			}
			if err == nil && checkpoint.SavedCheckReads(filepath.Base(h.Name)) {
				err = writeImage(filepath.Join(images, filepath.Base(h.Name)), in, h.ModTime)
			}
			if err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	if check, err = t.checkpoints.SavedCheck(t.c, images); err == nil {
		err = check()
	}
	if err != nil {
		return nil, filesOnly(err)
	}
	dir, err := t.snapshotDir(t.c)
	if err != nil {
		return nil, err
	}
	link := filepath.Join(dir, cluster.MemoryFile(t.c.Task.ID))
	if err := os.Link(filepath.Join(dir, name), link); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	t.result.Bytes = uint64(sys.FileSize(link))
	return check, durable.SyncDir(dir)
}

func writeImage(name string, from io.Reader, modified time.Time) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	return errors.Join(err, f.Close(), os.Chtimes(name, time.Time{}, modified))
}

// swapDir is where a volume of a snapshot is unpacked: on the file system of the container's own.
func (r *Runner) swapDir(c cluster.Container, v storage.Volume) (string, error) {
	if !v.Shared() {
		return r.scratchDir(c.CTID, c.Task.ID), nil
	}
	place, err := v.Place()
	if !v.IsRoot() {
		place = filepath.Dir(place)
	}
	return filepath.Join(filepath.Dir(place), "snapshots", fmt.Sprintf("%d.restore", c.Task.ID)), err
}

// swapDirs lists the one on the node's disk, and the one on shared storage if there is any.
func (r *Runner) swapDirs(c cluster.Container) ([]string, error) {
	dirs, all := []string{r.scratchDir(c.CTID, c.Task.ID)}, r.copies.Volumes(c)
	i := slices.IndexFunc(all, storage.Volume.Shared)
	if i < 0 {
		return dirs, nil
	}
	shared, err := r.swapDir(c, all[i])
	if err != nil {
		return dirs, err
	}
	return append(dirs, shared), nil
}

func (r *Runner) removeSwapDirs(c cluster.Container) {
	dirs, _ := r.swapDirs(c) // what cannot be reached now is pruned later
	for _, dir := range dirs {
		r.removeScratch(dir)
	}
}

func oldRoot(stage string) string { return filepath.Join(stage, "old") }

// swapSet has all volumes of the container. Those that the snapshot lacks are never staged, and so stay.
func (r *Runner) swapSet(c cluster.Container) (set swap.Set, err error) {
	for i, v := range r.copies.Volumes(c) {
		stage, err := r.swapDir(c, v)
		if err != nil {
			return nil, err
		}
		one := swap.Volume{Staged: r.copies.Staged(c, stage)[i].Path, Old: oldRoot(stage)}
		if !v.IsRoot() {
			one.Old = one.Staged + "~old"
		}
		if one.Live, err = v.Place(); err != nil {
			return nil, err
		}
		set = append(set, one)
	}
	return set, nil
}

// stageFiles writes the new volumes, durably, beside the container's.
func (t *taskRun) stageFiles(ctx context.Context, open opener) (swap.Set, error) {
	t.removeSwapDirs(t.c)
	set, err := t.swapSet(t.c)
	if err != nil {
		return nil, err
	}
	var written []string
	err = open(func(from capture.Source) error {
		return t.fillVolumes(ctx, from, func(i int) (dir string, o tartree.Options, err error) {
			v := t.copies.Staged(t.c, t.dir)[i]
			if dir, err = set[i].Staged, os.MkdirAll(filepath.Dir(set[i].Staged), 0o700); err == nil && v.Shared() {
				err = os.Mkdir(dir, 0o755)
			} else if err == nil {
				dir, err = v.Receive(ctx)
			}
			written = append(written, dir, filepath.Dir(set[i].Staged)) // an image is a file system of its own
			return dir, tartree.Options{MaxEntries: math.MaxInt}, err
		})
	})
	for i := 0; i < len(written) && err == nil; i++ {
		err = sys.SyncFS(written[i])
	}
	return set, err
}

// clean ends a container's processes, so that this does not count as an exit.
func (r *Runner) clean(ctid string) error {
	return errors.Join(r.boxes.Clean(ctid), sys.RemoveIfThere(r.boxes.StatusFile(ctid)))
}

// swapVolumes ends the container and puts the staged volumes in the place of its own. It may be repeated after a crash at any point.
func (r *Runner) swapVolumes(ctx context.Context, c cluster.Container, result cluster.TaskResult) error {
	defer r.copies.Lock(c.CTID)()
	set, err := r.swapSet(c)
	if err == nil && !set.Done() {
		err = r.clean(c.CTID)
	}
	if err != nil {
		return err
	}
	if err := r.copies.Claim(ctx, c); errors.As(err, new(*volume.OwnedError)) { // the task was cancelled while this host was away
		return sys.RemoveIfThere(r.journalPath(c.CTID))
	} else if err != nil && !set.Done() {
		return err
	}
	if err := set.Do(ctx); err != nil {
		return err
	}
	done := c
	done.CloseTask(result, c.Task.Began)
	if err := r.copies.NoteTask(done); err != nil { // the masters may never hear of the result, and take this record for the files'
		r.log.Warn("the copy's record does not show that its files were replaced", "ctid", c.CTID, "err", err)
	}
	if c.IsSuspended() && r.hasSnapshotFile(c, cluster.MemoryFile(c.Suspended.ID)) { // those processes belong to the old files
		if err := r.consume(ctx, c); err != nil {
			return err
		}
	}
	r.meters.ForgetDisk(c.CTID)
	r.copies.Limit(c)
	if c.Spec.AllShared() { // the old volumes are pruned when the masters know the result: see UndoSwap
		r.removeScratch(r.scratchDir(c.CTID, c.Task.ID))
	} else {
		r.removeSwapDirs(c)
	}
	return sys.WriteJSON(r.journalPath(c.CTID), taskJournal{ID: c.Task.ID, Done: true, Result: result})
}

// UndoSwap precedes a takeover from shared storage. It puts the former volumes back if the dead node has replaced some, and the masters
// have recorded that as cancelled. The container has not run since.
func (r *Runner) UndoSwap(ctx context.Context, c cluster.Container) error {
	if !c.SwapAbandoned() || !c.Spec.AllShared() {
		return nil
	}
	defer r.copies.Lock(c.CTID)()
	set, err := r.swapSet(c)
	if err != nil || !set.Begun() {
		return err
	}
	if err := r.copies.Claim(ctx, c); err != nil {
		return err
	}
	return set.Undo()
}
