package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// A container is suspended from the moment when its memory archive has its name, and resumed from the moment when the archive has lost it.
// Processes are ended only after the first, and run only after the second: an image whose processes have run is never restored again.

func (t *taskRun) imagesDir() string { return filepath.Join(t.dir, "images") }

// checkDump refuses what a live migration would refuse, before anything is frozen. inPlace: the processes come back to these very files.
func (t *taskRun) checkDump(ctx context.Context, inPlace bool) error {
	t.Progress("checking", 0, 0)
	g, err := t.runningGuest(t.c)
	if err != nil {
		return err
	}
	defer g.Close()
	g.StableInodes = false // to learn whether anything depends on them
	found, err := carry.Check(ctx, g, t.units(), preflightPatience)
	if err = errors.Join(err, t.hostCanDump(ctx, t.c)); err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(b cluster.Blocker) bool {
		pinned := inPlace && b.Code == "inode"
		t.result.NeedsInodes = t.result.NeedsInodes || pinned
		return pinned || b.Code == "shared-storage" // about two hosts on one root
	})
	if len(found) > 0 {
		return fmt.Errorf("its memory cannot be saved: %w", cluster.Blockers(found))
	}
	if err := lazypages.Await(ctx, t.memoryRecord(t.c.CTID)); err != nil {
		return err
	}
	used, err := t.MemoryUsed(taskAttempt(t.c, t.c.Task.ID))
	if err == nil {
		_, err = checkRoom(t.scratchBase(), used)
	}
	return err
}

// dumpFrozen freezes the container, cuts its network off and writes its images to the scratch space. Whatever it returns, the caller has to
// thaw or end the container. files, which may be nil, gets its last round.
func (t *taskRun) dumpFrozen(ctx context.Context, a migrate.Attempt, files *mirror) (frozen time.Time, err error) {
	s := t.moves.source(a)
	s.images, s.inPlace = filepath.Join(t.dir, "dump"), files == nil
	if err := errors.Join(t.Quiesce(), t.Arm(ctx, a)); err != nil {
		return frozen, err
	}
	if files != nil { // what has changed while CRIU got ready
		if _, err := files.round(ctx, false); err != nil {
			return frozen, err
		}
	}
	t.Progress("saving memory", 0, 0)
	frozen = time.Now()
	if err := t.freeze(ctx, a); err != nil {
		return frozen, fmt.Errorf("freeze: %w", err)
	}
	g, gctx := errgroup.WithContext(ctx)
	if files != nil {
		g.Go(func() error { return files.finish(gctx) })
	}
	g.Go(func() error {
		_, err := t.Dump(gctx, a, t.imagesDir(), nil, func(string) error { return nil })
		return err
	})
	if err := g.Wait(); err != nil {
		return frozen, err
	}
	if err := t.EndDump(ctx, a); err != nil {
		return frozen, err
	}
	return frozen, t.checkFrozen(a)
}

// checkFrozen looks again for what CRIU dumps and cannot restore: it may have appeared since [taskRun.checkDump].
func (t *taskRun) checkFrozen(a migrate.Attempt) error {
	m, _, err := t.newCgroups(t.c)
	if err != nil {
		return err
	}
	all, err := pids(m)
	if err != nil {
		return err
	}
	g := t.guest(a.Container, m, findInit(all))
	defer g.Close()
	if err := errors.Join(carry.Refuse(t.deviceBlockers(g)), carry.Refuse(new(files.Unlinked).Detect(g)), carry.Refuse(new(files.Tmpfs).Detect(g))); err != nil {
		return fmt.Errorf("its memory cannot be saved: %w", err)
	}
	return nil
}

// tryImages takes the steps of a resume that come before CRIU's. CRIU's own cannot be tried beside the original processes, which hold
// the locks and sockets of the same files.
func (t *taskRun) tryImages() error {
	err := t.checkImages(t.c, t.imagesDir())
	if err == nil {
		err = tryDevices(filepath.Join(t.imagesDir(), devicesImage), filepath.Join(t.dir, "trial"), t.c.IDBase)
	}
	if err != nil {
		return fmt.Errorf("its memory could not be restored, so it is not saved: %w", err)
	}
	return nil
}

// dumpAndThaw is the freeze of a snapshot with memory. It ends as an aborted migration does.
func (t *taskRun) dumpAndThaw(ctx context.Context, files *mirror) error {
	a := taskAttempt(t.c, t.c.Task.ID)
	end, err := t.notePause(pause{Attempt: a})
	if err != nil {
		return err
	}
	defer end()
	frozen, err := t.dumpFrozen(ctx, a, files)
	err = errors.Join(err, t.Thaw(context.WithoutCancel(ctx), a))
	if !frozen.IsZero() {
		t.result.Pause = time.Since(frozen)
	}
	return err
}

// packMemory writes the images to the task's memory archive. before is called when it is complete and has no name yet.
func (t *taskRun) packMemory(ctx context.Context, before func() error) error {
	info, err := t.Info(ctx)
	if err = errors.Join(err, t.tryImages()); err != nil {
		return err
	}
	m := backup.ManifestOf(t.c)
	m.Host = &info.Features
	images := tree{dir: t.imagesDir()}
	all, _ := os.ReadDir(images.dir) // only for the progress
	for _, e := range all {
		images.bytes += uint64(fileSize(filepath.Join(images.dir, e.Name())))
	}
	return t.packFile(ctx, cluster.MemoryFile(t.c.Task.ID), m, images, tartree.Options{Tree: backup.MemoryTree}, before)
}

func (t *taskRun) suspend(ctx context.Context) error {
	if err := t.checkDump(ctx, true); err != nil {
		return err
	}
	root, err := t.realRoot(ctx, t.c.CTID)
	if err == nil {
		err = syncFS(root)
	}
	if err != nil {
		return err
	}
	id := t.c.Task.ID
	a := taskAttempt(t.c, id)
	end, err := t.notePause(pause{Attempt: a, Suspend: id})
	if err != nil {
		return err
	}
	defer end()
	if _, err = t.dumpFrozen(ctx, a, nil); err == nil {
		err = t.packMemory(ctx, func() error { // the processes need their files as they are now, also after a power failure
			return errors.Join(syncFS(root), writeJSON(t.journalPath(t.c.CTID), taskJournal{ID: id, Result: t.result}), t.claim(ctx, t.c))
		})
	}
	ctx = context.WithoutCancel(ctx)
	if err != nil && !t.hasSnapshotFile(t.c, cluster.MemoryFile(id)) {
		return errors.Join(err, t.Thaw(ctx, a))
	}
	if err = errors.Join(err, t.endSuspended(ctx, a)); err != nil { // the start cleans up again
		t.result.Warning = err.Error()
	}
	return nil
}

// endSuspended kills the frozen processes without letting them run.
func (r *Runtime) endSuspended(ctx context.Context, a migrate.Attempt) error {
	ctid := a.Container.CTID
	defer r.locks.lock(ctid)()
	r.moves.endSource(a)
	return errors.Join(
		r.endWork(ctx, a.ID, roleSource),
		failpoint.Do(ctx, failpoint.HostKill, func() error { return r.clean(ctid) }),
		removeIfThere(r.statusFile(ctid)),
	)
}

// resumedFile is the name that a memory archive gets before its processes run.
func resumedFile(id uint64) string { return fmt.Sprintf("%d.resumed", id) }

// launchOrResume makes the container's processes: those that it was suspended with, or a new init.
func (r *Runtime) launchOrResume(ctx context.Context, c cluster.Container) error {
	if !c.IsSuspended() {
		return r.launch(ctx, c)
	}
	if r.hasSnapshotFile(c, resumedFile(c.Suspended.ID)) {
		r.log.Warn("the container's processes were resumed before and have ended; it boots", "ctid", c.CTID)
		return r.launch(ctx, c)
	}
	if err := r.resumeSuspended(ctx, c); err != nil {
		return fmt.Errorf("resume: %w; to give up its memory and boot it instead, run 'stop --force %s' and start it", err, c.CTID)
	}
	return nil
}

func (r *Runtime) resumeSuspended(ctx context.Context, c cluster.Container) error {
	id := c.Suspended.ID
	scratch := r.scratchDir(c.CTID, id)
	defer r.removeScratch(scratch)
	images := filepath.Join(scratch, "images")
	if err := errors.Join(os.MkdirAll(scratch, 0o700), emptyDir(images)); err != nil {
		return err
	}
	err := r.readSnapshotFile(c, cluster.MemoryFile(id), nil, func(in *backup.Reader) error {
		if err := r.canResume(ctx, c, in.Manifest); err != nil {
			return err
		}
		return tartree.Extract(ctx, in, images, tartree.Options{Tree: backup.MemoryTree})
	})
	if err != nil {
		return err
	}
	if _, err := r.realRoot(ctx, c.CTID); err != nil { // mounts an image
		return err
	}
	rec, err := r.heldFor(c)
	if err != nil {
		return err
	}
	// To the steps of a migration the container arrives from the epoch before, with its start order not yet carried out.
	a := taskAttempt(c, id)
	a.Epoch, a.Container.RunGen = c.Epoch-1, rec.RunGen
	end, err := r.notePause(pause{Attempt: a, Resume: id})
	if err != nil {
		return err
	}
	defer end()
	t, err := r.makeReady(ctx, a, r.rootDir(c.CTID), nil)
	if err != nil {
		return errors.Join(err, r.endWork(ctx, a.ID, roleTarget))
	}
	r.moves.setTarget(a, t)
	err = r.restore(ctx, a, t, images, nil, func() {})
	if err == nil {
		err = failpoint.Do(ctx, failpoint.HostResume, func() error { return r.consume(ctx, c) })
	}
	if err == nil {
		err = r.release(context.WithoutCancel(ctx), a, t, c.Epoch, func() {})
	}
	if held, _ := r.moves.target(a); err != nil && held != nil { // nothing has run
		t.end()
		r.moves.setTarget(a, nil)
		err = errors.Join(err, r.endWork(context.WithoutCancel(ctx), a.ID, roleTarget), r.unconsume(c))
	}
	return err
}

// consume makes the memory archive unusable, durably, while this host still has the right to the container.
func (r *Runtime) consume(ctx context.Context, c cluster.Container) error {
	dir, err := r.snapshotDir(c)
	if err = errors.Join(err, ctx.Err(), r.claim(ctx, c)); err != nil {
		return err
	}
	return renameDurably(filepath.Join(dir, cluster.MemoryFile(c.Suspended.ID)), filepath.Join(dir, resumedFile(c.Suspended.ID)))
}

func (r *Runtime) unconsume(c cluster.Container) error {
	dir, err := r.snapshotDir(c)
	if err != nil || !r.hasSnapshotFile(c, resumedFile(c.Suspended.ID)) || r.claim(context.Background(), c) != nil {
		return err
	}
	return renameDurably(filepath.Join(dir, resumedFile(c.Suspended.ID)), filepath.Join(dir, cluster.MemoryFile(c.Suspended.ID)))
}

// canResume compares this host and the container's parameters with those that its processes were saved with.
func (r *Runtime) canResume(ctx context.Context, c cluster.Container, m backup.Manifest) error {
	info, err := r.Info(ctx)
	if err != nil {
		return err
	}
	if m.Host == nil {
		return fmt.Errorf("%w: it holds no memory", backup.ErrDamaged)
	}
	then := cluster.Node{Name: "the host that saved it", Info: cluster.NodeInfo{Features: *m.Host}}
	now := cluster.Node{Name: "this host", Info: info}
	then.Info.Features.Transfer, now.Info.Features.Transfer = []int32{0}, []int32{0} // no agents talk
	if f := &then.Info.Features; f.CRIUVersion < info.Features.CRIUVersion {         // CRIU reads the images of its earlier versions
		f.CRIUVersion = info.Features.CRIUVersion
	}
	if why := cluster.Incompatible(then, now); why != "" {
		return errors.New(why)
	}
	if then, now := fmt.Sprint(m.Spec.Net.All()), fmt.Sprint(c.Spec.Net.All()); then != now {
		return fmt.Errorf("its processes were saved with the interfaces and addresses %s, and it has %s now", then, now)
	}
	if then, now := m.Spec.Resources.MemoryBytes, c.Spec.Resources.MemoryBytes; now < then {
		return fmt.Errorf("its processes were saved with --ram %dM, and it has %dM now", then>>20, now>>20)
	}
	return nil
}
