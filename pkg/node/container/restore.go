package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/imagecheck"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mappings"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
	"github.com/vzcluster/vzcluster/pkg/node/network"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// Restore implements [migrate.TargetEngine].
func (r *Runtime) Restore(ctx context.Context, a migrate.Attempt, dir string, memory *pagestore.Store, begun func()) error {
	ctid := a.Container.CTID
	defer r.locks.lock(ctid)()
	t, err := r.prepare(ctx, a, nil)
	if err != nil {
		return fmt.Errorf("restore %s: %w", ctid, err)
	}
	if t.kill != nil {
		return r.again(t)
	}
	if err := r.restore(ctx, a, t, dir, memory, begun); err != nil {
		// Everything of this try goes, so that another one of the same attempt could follow.
		t.end()
		r.moves.setTarget(a, nil)
		return errors.Join(fmt.Errorf("restore %s: %w", ctid, err), r.clean(ctid))
	}
	return nil
}

// again answers a repeated call: the tasks are held, or they were.
func (r *Runtime) again(t *targetMove) error {
	select {
	case <-t.held:
		return nil
	default:
		return errors.New("it is being restored")
	}
}

func (r *Runtime) restore(ctx context.Context, a migrate.Attempt, t *targetMove, dir string, memory *pagestore.Store, begun func()) error {
	t.endBegin()
	defer t.whole.Close()
	r.outgrown(ctx, t, a.Container.CTID, dir, memory)
	endHeadroom, err := t.addHeadroom(dir)
	if err != nil {
		return err
	}
	// Side by side: all of it but t.writePages is done before CRIU sees anything.
	var g errgroup.Group
	checked := dir
	fill := func(extents []sharedmem.Extent) error {
		return sharedmem.Fill(ctx, extents, chargedCgroup(t.manager, t.pid), r.cfg.MemoryAllocator)
	}
	g.Go(func() error { return r.checkImages(a.Container, checked) })
	g.Go(func() error {
		neighbours, err := unpackDevices(filepath.Join(checked, devicesImage), r.deviceDir(a.Container.CTID), memory, fill)
		t.neighbours = neighbours
		return err
	})
	g.Go(func() (err error) {
		dir, err = r.withMemory(t, checked, memory)
		return err
	})
	g.Go(func() error {
		if _, err := os.Stat(filepath.Join(checked, migrate.LeftFile)); err == nil || memory == nil { // after a post-copy the store is not complete
			t.dropInherited()
		}
		r.inherits(a, t, t.inherit.Complete(checked))
		return nil
	})
	defer t.dropInherited()
	defer t.dropShared()
	g.Go(func() error {
		if memory == nil {
			t.dropShared()
		} else if err := t.shared.Complete(memory, checked); err != nil {
			r.log.Warn("shared memory is made under the freeze", "ctid", a.Container.CTID, "migration", a.ID, "err", err)
			t.dropShared()
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if err := errors.Join(mounts.Adapt(dir), mappings.Adapt(dir)); err != nil {
		return err
	}
	var segments []sysvSegment
	if memory != nil {
		var err error
		if segments, err = emptyLargeSegments(dir); err != nil {
			return err
		}
	}
	if err := openToInit(dir); err != nil {
		return err
	}
	if err := t.shared.Serve(dir); err != nil { // then CRIU makes it
		r.log.Warn("shared memory is made under the freeze", "ctid", a.Container.CTID, "migration", a.ID, "err", err)
	}
	if lazy := memory != nil && t.pages != nil; dir != t.images || lazy != t.opts.GetLazyPages() { // CRIU was asked for something else
		t.worker.Kill()
		err := r.startRestorer(ctx, a, t)
		if err != nil {
			return err
		}
		if t.opts, err = r.restoreOptions(a, t, dir, lazy); err != nil {
			return err
		}
	} else if err := feed(ctx, filepath.Join(checked, inventoryImage), filepath.Join(dir, inventoryImage)); err != nil {
		return err
	}
	begun()
	// Held tasks wait for the verdict for as long as it takes: only until then is the caller's context theirs.
	life, kill := context.WithCancel(context.WithoutCancel(ctx))
	t.kill = kill
	load := sync.OnceValue(func() error { return t.carry.Load(checked) })
	go func() {
		defer t.files.close()
		var attached errgroup.Group
		attached.Go(load) // while CRIU makes the namespaces
		if t.writePages != nil {
			attached.Go(t.writePages)
		}
		err := t.worker.Restore(life, t.opts, r.restoreHooks(a, t, load, &attached))
		_ = attached.Wait() // known, if the restore came as far as to need it
		t.result <- err
	}()
	limit, cancel := context.WithTimeout(ctx, criuLimit)
	defer cancel()
	select {
	case <-t.held:
		if err := r.checkHeld(t); err != nil {
			return err
		}
		if err := unpackTmpfs(filepath.Join(checked, tmpfsImage), t.pid, memory, fill); err != nil {
			return err
		}
		if err := fillSegments(segments, t.pid, memory, fill); err != nil {
			return err
		}
		if err := r.fitDevices(a.Container); err != nil {
			return err
		}
		if err := r.postCopyFits(a, checked, dir); err != nil {
			return err
		}
		if err := r.restoreGuest(ctx, a.Container, t.pid, t.worker.TakeMaster()); err != nil {
			return err
		}
		if err := t.carry.Restore(t.pid, carry.Held); err != nil {
			return err
		}
		return endHeadroom()
	case err := <-t.result:
		t.result <- nil // for end
		return errors.Join(err, errors.New("nothing was held"))
	case <-limit.Done():
		return limit.Err()
	}
}

func (r *Runtime) checkImages(c cluster.Container, dir string) error {
	return imagecheck.Check(os.DirFS(dir), r.allowed(c), devicesImage, tmpfsImage, carry.Image, migrate.LeftFile)
}

// feed gives an image to the CRIU that waits for it at a FIFO, or is about to.
func feed(ctx context.Context, image, fifo string) error {
	b, err := os.ReadFile(image)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(feedLimit); ; wait(ctx, 100*time.Microsecond) {
		// Not by os: its descriptor would wait in the background for a reader that is there already.
		fd, err := unix.Open(fifo, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if errors.Is(err, unix.ENXIO) && time.Now().Before(deadline) && ctx.Err() == nil {
			continue // nobody reads yet
		}
		if err != nil {
			return fmt.Errorf("criu does not ask for images: %w", err)
		}
		n, err := unix.Write(fd, b)
		if err == nil && n < len(b) {
			err = io.ErrShortWrite
		}
		return errors.Join(err, unix.Close(fd))
	}
}

// feedLimit is how long a CRIU that was started before may take until it reads the first image.
const feedLimit = 10 * time.Second

// restoreHooks has the container's network made beside what CRIU does in the other namespaces.
func (r *Runtime) restoreHooks(a migrate.Attempt, t *targetMove, load func() error, attached *errgroup.Group) criu.Hooks {
	var init int // CRIU does not tell it at every notification
	return criu.Hooks{
		criu.SetupNamespaces: func(ctx context.Context, pid int) error {
			init = pid
			attached.Go(func() error {
				t.holds = t.worker.Holds()
				if err := load(); err != nil {
					return err
				}
				return r.restoreNetwork(ctx, a.Container, t, pid)
			})
			return nil
		},
		// Sockets come next, and they need their addresses.
		criu.PostSetupNS: func(context.Context, int) error {
			if err := attached.Wait(); err != nil {
				return err
			}
			return t.carry.Restore(init, carry.Mounted)
		},
		criu.PostRestore: func(ctx context.Context, pid int) error {
			if err := t.carry.Restore(pid, carry.Restored); err != nil {
				return err
			}
			t.pid = pid
			close(t.held)
			if t.holds { // while CRIU goes on with what does not let them run
				return nil
			}
			select {
			case err := <-t.verdict:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		},
	}
}

// checkHeld looks at what CRIU says it has made, before this side votes for it.
func (r *Runtime) checkHeld(t *targetMove) error {
	all, err := pids(t.manager)
	if err != nil {
		return err
	}
	if p := findInit(all); p == 0 || p != t.pid {
		return fmt.Errorf("the restored init %d is not in its cgroups", t.pid)
	}
	return nil
}

// Release implements [migrate.TargetEngine].
func (r *Runtime) Release(ctx context.Context, a migrate.Attempt, epoch cluster.Epoch, announced func()) error {
	ctid := a.Container.CTID
	defer r.locks.lock(ctid)()
	err := lazypages.AllowReclaim(r.workDir(a.ID, roleTarget)) // from here on nothing is restored again
	if err != nil {
		return fmt.Errorf("release %s: %w", ctid, err)
	}
	if t, _ := r.moves.target(a); t != nil && t.pid != 0 {
		err = r.release(ctx, a, t, epoch, announced)
	} else {
		err = r.resume(ctx, a, epoch)
	}
	if err == nil || errors.Is(err, migrate.ErrLost) { // either way its root is in place
		err = cmp.Or(r.endRelease(a), err)
	}
	if err != nil {
		return fmt.Errorf("release %s: %w", ctid, err)
	}
	return nil
}

// plugTries is how many releases may fail for the network, in some 20 s, before the held tasks are given up: the container is locked meanwhile.
const plugTries = 10

// release lets held tasks run.
func (r *Runtime) release(ctx context.Context, a migrate.Attempt, t *targetMove, epoch cluster.Epoch, announced func()) error {
	ctid := a.Container.CTID
	n, networked := r.attachment(a.Container)
	plug := func() error {
		if !networked {
			return nil
		}
		return failpoint.Do(ctx, failpoint.HostPlug, n.Plug)
	}
	var g errgroup.Group
	if a.Container.Spec.Storage == "" { // else another host may have it by now, which only the storage can tell
		g.Go(plug)
	}
	err := r.makeLive(ctx, a, epoch)
	if a.Container.Spec.Storage != "" && err == nil {
		g.Go(plug)
	}
	unplugged := g.Wait()
	if err == nil && unplugged != nil {
		if t.unplugged++; t.unplugged == plugTries {
			t.end()
			r.moves.setTarget(a, nil)
			return errors.Join(migrate.ErrLost, unplugged, r.clean(ctid))
		}
	}
	if err := errors.Join(err, unplugged); err != nil {
		return fmt.Errorf("its tasks are still held: %w", err)
	}
	if err := setCPUQuota(t.manager, t.cfg.Cgroups.Resources.CpuQuota); err != nil {
		r.log.Error("the container runs without a limit to its CPU time", "ctid", ctid, "err", err)
	}
	r.disk.spare(ctid)
	if err := failpoint.Do(ctx, failpoint.HostRun, t.letGo); err != nil {
		return err
	}
	if networked {
		if err := announce(ctx, n); err != nil {
			r.log.Warn("container not announced; its network learns it from its traffic", "ctid", ctid, "err", err)
		}
		announced()
	}
	err = t.settle(ctx)
	r.logCRIUTime(a, "restore", t.worker)
	defer t.carry.Close()
	r.moves.setTarget(a, nil)
	if err != nil && !processAlive(t.pid) {
		return errors.Join(migrate.ErrLost, fmt.Errorf("its files are live, its tasks died: %w", err), r.clean(ctid))
	}
	if err != nil {
		r.log.Error("criu failed after the release; the container runs", "ctid", ctid, "migration", a.ID, "err", err)
	}
	if networked {
		r.calm(ctid, t.pid)
	}
	r.releaseUnits(ctid, t)
	adopt := func() (*libcontainer.Container, error) { return r.adopt(ctid, t.cfg, t.manager, t.pid) }
	if _, err := failpoint.Get(ctx, failpoint.HostAdopt, adopt); err != nil {
		return fmt.Errorf("its files are live and its tasks run, init is %d: %w", t.pid, err)
	}
	return os.RemoveAll(r.workDir(a.ID, roleTarget))
}

// calm ends the haste with which an unplugged device asks for neighbours; without it the container works as well.
func (r *Runtime) calm(ctid string, pid int) {
	if err := network.Calm(pid); err != nil {
		r.log.Warn("the container's device keeps asking for neighbours in haste", "ctid", ctid, "err", err)
	}
}

// letGo has the held tasks run.
func (t *targetMove) letGo() error {
	t.worker.LetGo() // also where nobody relied on it: the library may be there, and wait
	if !t.holds {
		t.verdict <- nil
	}
	return nil
}

// settle waits for CRIU's end after the verdict.
func (t *targetMove) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleLimit)
	defer cancel()
	select {
	case err := <-t.result:
		t.kill() // nothing is left to kill: this only frees the context
		return err
	case <-ctx.Done():
		// It has let go of the tasks or never will: without its answer, what counts is whether they run.
		return errors.New("criu did not end")
	}
}

// liveRecord is that of the copy that a move makes. Without a root it counts for nothing, so it can be written before there is a verdict.
func liveRecord(a migrate.Attempt, epoch cluster.Epoch) Record {
	rec := recordOf(a.Container)
	rec.Epoch, rec.Spec.Epoch = epoch, epoch
	return rec
}

// makeLive turns the staging directory into the container's root under the new epoch. The record is durable before the root counts.
// The root's new name is not, until endRelease: if the power fails the same files may be staged again, and the journal has them released
// once more. Idempotent.
func (r *Runtime) makeLive(ctx context.Context, a migrate.Attempt, epoch cluster.Epoch) error {
	ctid := a.Container.CTID
	if old, ok, err := r.held(ctid); err != nil {
		return err
	} else if ok {
		if old.Epoch <= a.Epoch {
			return fmt.Errorf("this host holds a copy of epoch %d", old.Epoch)
		}
		// A former agent has come as far as here, or farther. If the host has booted since, the masters have moved on by an epoch.
		if old.Epoch < epoch {
			old.Epoch, old.Spec.Epoch = epoch, epoch
			if err := r.record(ctx, old); err != nil {
				return err
			}
		}
		return nil
	}
	root, ok := r.Staged(a)
	if !ok {
		return errors.New("nothing is staged")
	}
	rec := liveRecord(a, epoch)
	write := func() error {
		if t, _ := r.moves.target(a); t != nil && reflect.DeepEqual(t.record, rec) {
			return nil // Prepare has done it
		}
		return writeRecord(r.confPath(ctid), rec)
	}
	if err := failpoint.Do(ctx, failpoint.HostRecord, write); err != nil {
		return err
	}
	if name := a.Container.Spec.Storage; name != "" {
		s, err := r.storage(name)
		if err != nil {
			return err
		}
		if err := r.claim(ctx, rec.Spec); err != nil {
			return err
		}
		return r.link(ctid, s)
	}
	return failpoint.Do(ctx, failpoint.HostLive, func() error { return os.Rename(root, r.rootDir(ctid)) })
}

// endRelease ends a release: it makes the root's new name durable, and removes the staging directory. Not before the tasks are adopted:
// until then only that directory tells [Runtime.Sweep] that they are no remains. Idempotent.
func (r *Runtime) endRelease(a migrate.Attempt) error {
	stage := r.stageDir(a.Container.CTID, a.ID)
	if err := syncDir(r.privateDir()); err != nil {
		return err
	}
	if err := syncDir(stage); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	r.limitRoot(a.Container)
	return r.removeStage(stage)
}

// resume carries a release on that another agent, or another boot of this host, has begun. It restores nothing.
func (r *Runtime) resume(ctx context.Context, a migrate.Attempt, epoch cluster.Epoch) error {
	ctid := a.Container.CTID
	// An answered CRIU is about to end; an unanswered one kills its tasks.
	if err := r.awaitWork(ctx, a.ID, roleTarget); err != nil {
		return err
	}
	_, st, _, err := r.running(ctid)
	if err != nil {
		return err
	}
	if err := r.makeLive(ctx, a, epoch); err != nil {
		return err
	}
	if st != libcontainer.Stopped {
		return nil
	}
	m, cfg, err := r.newCgroups(a.Container)
	if err != nil {
		return err
	}
	all, err := pids(m)
	if err != nil {
		return err
	}
	pid := findInit(all)
	if pid == 0 || !processAlive(pid) {
		return errors.Join(migrate.ErrLost, r.clean(ctid))
	}
	if err := setCPUQuota(m, cfg.Cgroups.Resources.CpuQuota); err != nil {
		return err
	}
	if n, ok := r.attachment(a.Container); ok {
		if err := errors.Join(n.Plug(), announce(ctx, n)); err != nil {
			return fmt.Errorf("its files are live and its tasks run, init is %d: %w", pid, err)
		}
		r.calm(ctid, pid)
	}
	if _, err := r.adopt(ctid, cfg, m, pid); err != nil {
		return fmt.Errorf("its files are live and its tasks run, init is %d: %w", pid, err)
	}
	return nil
}

// awaitWork waits until the worker of an earlier agent has ended, and kills it when it does not.
func (r *Runtime) awaitWork(ctx context.Context, attempt, role string) error {
	dir := r.workDir(attempt, role)
	wait, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	if err := criu.AwaitStale(wait, dir); err == nil {
		return os.RemoveAll(dir)
	}
	return r.endWork(ctx, attempt, role)
}

// openToInit makes the images readable for the restored init, which opens some of them by itself: at first as a root of the host that
// has lost its capabilities, then with the ids of its user namespace. So everybody may read the files and pass through the directory,
// which nobody else can reach: its parent is closed, and the images lie outside of what the container can see.
func openToInit(dir string) error {
	if err := os.Chmod(dir, 0o711); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := os.Chmod(filepath.Join(dir, f.Name()), 0o644); err != nil {
			return err
		}
	}
	return nil
}
