package task

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
)

// A container is suspended from the moment when its memory archive has its name, and resumed from the moment when the archive has lost it.
// Processes are ended only after the first, and run only after the second: an image whose processes have run is never restored again.

func (t *taskRun) imagesDir() string { return filepath.Join(t.dir, "images") }

// checkDump refuses what a live migration would refuse, before anything is frozen. inPlace: the processes come back to these very files.
func (t *taskRun) checkDump(ctx context.Context, inPlace bool) error {
	t.Progress("checking", 0, 0)
	found, err := t.checkpoints.Blockers(ctx, t.c, checkpoint.DumpPatience, true) // to learn whether anything depends on inode numbers
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(b cluster.Blocker) bool {
		pinned := inPlace && (b.Code == cluster.BlockerInode || b.Code == files.BlockerDirectory)
		t.result.NeedsInodes = t.result.NeedsInodes || pinned
		return pinned || b.Code == sandbox.BlockerShared // about two hosts on one root
	})
	if len(found) > 0 {
		return fmt.Errorf("its memory cannot be saved: %w", found)
	}
	if err := t.checkpoints.AwaitComplete(ctx, t.c.CTID); err != nil {
		return err
	}
	used, err := t.checkpoints.MemoryUsed(t.c)
	if err == nil {
		_, err = storage.CheckRoom(t.scratchBase(), used)
	}
	return err
}

// dumpFrozen freezes the container, cuts its network off and writes its images to the scratch space. Whatever it returns, the caller has to
// thaw or end the container. files, which may be nil, gets its last round. That may outlast ctx, and is in last.
func (t *taskRun) dumpFrozen(ctx context.Context, d *checkpoint.Dumper, files *capture.Mirror, last *sync.WaitGroup) (frozen time.Time, err error) {
	d.Images, d.InPlace, d.NewInodes = filepath.Join(t.dir, "dump"), files == nil, files != nil
	if err := errors.Join(t.Quiesce(), d.Arm(ctx)); err != nil {
		return frozen, err
	}
	if files != nil { // what has changed while CRIU got ready
		if err := files.Update(ctx); err != nil {
			return frozen, err
		}
	}
	t.Progress("saving memory", 0, 0)
	frozen = time.Now()
	if err := d.Freeze(ctx); err != nil {
		return frozen, fmt.Errorf("freeze: %w", err)
	}
	g, gctx := errgroup.WithContext(ctx)
	if files != nil {
		last.Add(1)
		g.Go(func() error {
			return wait.DoOrLeave(gctx, func() error { defer last.Done(); return files.Finish(gctx) })
		})
	}
	g.Go(func() error {
		_, err := d.Dump(gctx, t.imagesDir(), nil, func(string) error { return nil })
		return err
	})
	if err := g.Wait(); err != nil {
		return frozen, err
	}
	if err := d.EndDump(ctx); err != nil {
		return frozen, err
	}
	if err := t.checkpoints.CheckFrozen(ctx, t.c); err != nil {
		return frozen, fmt.Errorf("its memory cannot be saved: %w", err)
	}
	return frozen, nil
}

// dumpAndThaw is the freeze of a snapshot with memory. It ends as an aborted migration does.
func (t *taskRun) dumpAndThaw(ctx context.Context, files *capture.Mirror) error {
	j := jobOf(t.c, t.c.Task.ID)
	d := t.dumper(j)
	end, err := t.notePause(pause{Job: j})
	if err != nil {
		return err
	}
	defer end()
	var last sync.WaitGroup
	defer last.Wait()
	frozen, err := t.dumpFrozen(ctx, d, files, &last)
	err = errors.Join(err, t.thaw(ctx, t.c.CTID, d))
	if !frozen.IsZero() {
		t.result.Pause = time.Since(frozen)
	}
	return err
}

// savedHost is what a memory archive says of its host. Earlier agents refuse a manifest with a field that they do not know.
func savedHost(f cluster.Features, agentsFormat int) *cluster.Features {
	if agentsFormat < cluster.Format6 {
		f.CPUID = nil
	}
	return &f
}

// packMemory writes the images to the task's memory archive. before is called when it is complete and has no name yet.
func (t *taskRun) packMemory(ctx context.Context, before func() error) error {
	if err := t.checkpoints.TryImages(t.c, t.imagesDir(), filepath.Join(t.dir, "trial")); err != nil {
		return fmt.Errorf("its memory could not be restored, so it is not saved: %w", err)
	}
	info, err := t.info(ctx)
	if err != nil {
		return err
	}
	m := backup.ManifestOf(t.c)
	m.Spec.Nesting = m.Spec.Nesting && !t.boxes.StartedWithoutNesting(t.c.CTID) // it may be set only for the next start
	m.Host = savedHost(info.Features, t.boxes.AgentsFormat())
	var total uint64
	all, _ := os.ReadDir(t.imagesDir()) // only for the progress
	for _, e := range all {
		total += uint64(sys.FileSize(filepath.Join(t.imagesDir(), e.Name())))
	}
	return t.packFile(ctx, cluster.MemoryFile(t.c.Task.ID), func(out io.Writer) error {
		w, err := backup.NewWriter(out, m, true)
		if err == nil {
			err = tartree.Pack(ctx, w, t.imagesDir(), tartree.Options{Tree: backup.MemoryTree, Progress: t.counter("writing memory", total)})
		}
		if err != nil {
			return err
		}
		return w.Finish()
	}, before)
}

func (t *taskRun) suspend(ctx context.Context) error {
	if err := t.checkDump(ctx, true); err != nil {
		return err
	}
	if err := t.syncVolumes(ctx); err != nil {
		return err
	}
	id := t.c.Task.ID
	j := jobOf(t.c, id)
	d := t.dumper(j)
	end, err := t.notePause(pause{Job: j, Suspend: id})
	if err != nil {
		return err
	}
	defer end()
	if _, err = t.dumpFrozen(ctx, d, nil, nil); err == nil {
		err = t.packMemory(ctx, func() error { // the processes need their files as they are now, also after a power failure
			synced := wait.DoOrLeave(ctx, func() error { return t.syncVolumes(ctx) })
			return errors.Join(synced, sys.WriteJSON(t.journalPath(t.c.CTID), taskJournal{ID: id, Result: t.result}), t.copies.Claim(ctx, t.c))
		})
	}
	if err != nil && !t.hasSnapshotFile(t.c, cluster.MemoryFile(id)) {
		return errors.Join(err, t.thaw(ctx, t.c.CTID, d))
	}
	if err = errors.Join(err, t.endSuspended(context.WithoutCancel(ctx), t.c.CTID, d)); err != nil { // the start cleans up again
		t.result.Warning = err.Error()
	}
	return nil
}

func (t *taskRun) syncVolumes(ctx context.Context) error {
	files, err := t.liveFiles(ctx)
	for _, v := range files.Trees {
		err = errors.Join(err, sys.SyncFS(v.Dir))
	}
	return err
}

// endSuspended kills the frozen processes without letting them run.
func (r *Runner) endSuspended(ctx context.Context, ctid string, d *checkpoint.Dumper) error {
	defer r.copies.Lock(ctid)()
	closed := d.Close(ctx)
	d.Disown()
	return errors.Join(
		closed,
		failpoint.Do(ctx, failpoint.HostKill, func() error { return r.boxes.Clean(ctid) }),
		sys.RemoveIfThere(r.boxes.StatusFile(ctid)),
	)
}
