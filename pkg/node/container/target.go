package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/inherit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
	"github.com/vzcluster/vzcluster/pkg/node/network"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// targetMove is a restore that waits for its request, or for the verdict. It dies with the agent: CRIU then kills what it restored.
type targetMove struct {
	attempt  string
	worker   *criu.Worker
	small    bool              // it has so little private memory that all of it is restored at once
	pages    *lazypages.Keeper // nil: it is small, or this host can't do that
	whole    *lazypages.Whole  // then
	endBegin func()            // ends the beginning of images, and waits for it
	shared   *sharedmem.Segments
	inherit  *inherit.Memory
	carry    *carry.Target
	files    *imageFiles   // where CRIU reads the images
	record   Record        // that is written already
	images   string        // the directory that this CRIU waits for images in
	opts     *rpc.CriuOpts // that it has already
	// writePages completes the images, see [lazypages.Keeper.Plan]; nil: they are complete.
	writePages func() error
	// neighbours are those that the container knew at the source.
	neighbours []network.Neighbour
	cfg        *configs.Config
	manager    cgroups.Manager

	pid       int                // of the restored init, on this host; set before held is closed
	holds     bool               // CRIU waits for LetGo, not for the verdict
	held      chan struct{}      // closed when every task is parked
	unplugged int                // releases that failed for its network alone
	verdict   chan error         // nil lets them run
	kill      context.CancelFunc // ends the restore and kills what it made
	result    chan error         // of CRIU, once
}

// Reserve implements [migrate.TargetEngine].
func (r *Runtime) Reserve(ctx context.Context, a migrate.Attempt) (string, error) {
	ctid := a.Container.CTID
	defer r.locks.lock(ctid)()
	if err := r.mayReceive(a); err != nil {
		return "", fmt.Errorf("reserve %s: %w", ctid, err)
	}
	stage := r.stageDir(ctid, a.ID)
	if err := os.MkdirAll(stage, 0o700); err != nil {
		return "", fmt.Errorf("reserve %s: %w", ctid, err)
	}
	// The parent is closed to everybody: the root's own permissions come with the transfer.
	if err := os.Chmod(stage, 0o700); err != nil {
		return "", fmt.Errorf("reserve %s: %w", ctid, err)
	}
	root, err := r.reserveRoot(ctx, a.Container, stageRoot(stage))
	if err != nil {
		return "", fmt.Errorf("reserve %s: %w", ctid, err)
	}
	if err := writeRecord(stageRecord(stage), recordOf(a.Container)); err != nil {
		return "", fmt.Errorf("reserve %s: %w", ctid, err)
	}
	if err := syncDir(r.stagingBase()); err != nil {
		return "", fmt.Errorf("reserve %s: %w", ctid, err)
	}
	return root, nil
}

// mayReceive refuses while this host holds a copy, whatever its epoch: an owner would overwrite itself, and a dead copy has to be
// removed by an order that names it.
func (r *Runtime) mayReceive(a migrate.Attempt) error {
	ctid := a.Container.CTID
	rec, ok, err := r.held(ctid)
	if err != nil {
		return err
	}
	if ok {
		return fmt.Errorf("this host holds a copy of epoch %d", rec.Epoch)
	}
	if t, other := r.moves.target(a); other {
		return errors.New("another attempt to move it here is open")
	} else if t != nil && t.pid != 0 {
		return errors.New("it is being restored")
	}
	if name := a.Container.Spec.Storage; name != "" {
		_, err := r.storage(name)
		return err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(r.privateDir(), &fs); err != nil {
		return err
	}
	if free := fs.Bavail * uint64(fs.Bsize); free < a.Container.Spec.Resources.DiskBytes {
		return fmt.Errorf("%d MiB of disk free, %d MiB promised", free>>20, a.Container.Spec.Resources.DiskBytes>>20)
	}
	return nil
}

// Staged implements [migrate.TargetEngine].
func (r *Runtime) Staged(a migrate.Attempt) (string, bool) {
	root := stageRoot(r.stageDir(a.Container.CTID, a.ID))
	fi, err := os.Stat(root)
	return root, err == nil && fi.IsDir()
}

// ImportConsoleLog implements [migrate.TargetEngine].
func (r *Runtime) ImportConsoleLog(_ context.Context, a migrate.Attempt, file string) error {
	to := r.consoleLog(a.Container.CTID)
	if err := os.MkdirAll(filepath.Dir(to), 0o750); err != nil {
		return fmt.Errorf("import console log: %w", err)
	}
	err := os.Rename(file, to)
	if errors.Is(err, unix.EXDEV) {
		var b []byte
		if b, err = os.ReadFile(file); err == nil {
			err = errors.Join(writeDurably(to, b, 0o640), os.Remove(file))
		}
	}
	if err != nil {
		return fmt.Errorf("import console log: %w", err)
	}
	return nil
}

// Prepare implements [migrate.TargetEngine].
func (r *Runtime) Prepare(ctx context.Context, a migrate.Attempt, memory *pagestore.Store) error {
	defer r.locks.lock(a.Container.CTID)()
	t, err := r.prepare(ctx, a, memory)
	if err != nil {
		return fmt.Errorf("prepare %s: %w", a.Container.CTID, err)
	}
	if _, ok := criu.Library(r.preloadDir()); ok && memory != nil && t.shared == nil && t.kill == nil {
		if t.shared, err = sharedmem.Make(ctx, memory, memoryCgroup(t.manager), t.cfg.Cgroups.Resources.Memory, int(a.Container.IDBase), r.cfg.MemoryAllocator); err != nil {
			r.log.Warn("shared memory is made under the freeze", "ctid", a.Container.CTID, "migration", a.ID, "err", err)
		}
	}
	if t.kill == nil {
		r.inherits(a, t, t.inherit.Fill(t.worker.Pid()))
	}
	return nil
}

func memoryCgroup(m cgroups.Manager) string {
	if dir := m.Path("memory"); dir != "" {
		return dir
	}
	return m.Path("") // v2
}

func (r *Runtime) prepare(ctx context.Context, a migrate.Attempt, memory *pagestore.Store) (*targetMove, error) {
	ctid := a.Container.CTID
	t, other := r.moves.target(a)
	if other {
		return nil, errors.New("another attempt to move it here is open")
	}
	if t != nil {
		return t, nil
	}
	root, ok := r.Staged(a)
	if !ok {
		return nil, errors.New("nothing is staged")
	}
	if err := r.mayReceive(a); err != nil {
		return nil, err
	}
	// What a killed agent left of an earlier try must not come among the restored.
	if err := r.endWork(ctx, a.ID, roleTarget); err != nil {
		return nil, err
	}
	if err := r.clean(ctid); err != nil {
		return nil, err
	}
	if err := r.planNetwork(a.Container); err != nil {
		return nil, errors.Join(err, r.clean(ctid))
	}
	n, _ := r.attachment(a.Container)
	if err := errors.Join(n.Check(), n.Prepare()); err != nil {
		return nil, errors.Join(err, r.clean(ctid))
	}
	t, err := r.makeReady(ctx, a, root, memory)
	if err != nil {
		return nil, errors.Join(err, r.clean(ctid))
	}
	r.moves.setTarget(a, t)
	return t, nil
}

func (r *Runtime) makeReady(ctx context.Context, a migrate.Attempt, root string, memory *pagestore.Store) (*targetMove, error) {
	ctid := a.Container.CTID
	t := &targetMove{attempt: a.ID, endBegin: func() {}, held: make(chan struct{}), verdict: make(chan error, 1), result: make(chan error, 1)}
	var err error
	// With the limits in force before anything is restored into them, but for one, which comes when the tasks run.
	if t.manager, t.cfg, err = r.prepareCgroups(a.Container); err != nil {
		return nil, err
	}
	if t.carry, err = carry.Prepare(r.guest(a.Container, t.manager, 0), r.units()); err != nil {
		return nil, err
	}
	if err := setCPUQuota(t.manager, unlimited); err != nil {
		return nil, err
	}
	if name := a.Container.Spec.Storage; name != "" {
		s, err := r.storage(name)
		if err != nil {
			return nil, err
		}
		root = s.Root(ctid)
		if err := r.watchOver(ctx, a.Container); err != nil { // before anything can run
			return nil, err
		}
	}
	t.record = liveRecord(a, a.Epoch+1) // now, so that the freeze has no syncs for it
	if err := writeRecord(r.confPath(ctid), t.record); err != nil {
		return nil, err
	}
	if err := r.mountRoot(ctid, root); err != nil {
		return nil, err
	}
	if err := r.setHostLimits(t.manager.GetPaths(), a.Container, cluster.Spec{}); err != nil {
		return nil, err
	}
	if err := r.makeDevices(ctid, a.Container.IDBase); err != nil {
		return nil, err
	}
	if err := r.openEntrance(a.Container); err != nil {
		return nil, err
	}
	if err := r.attachConsole(ctx, ctid); err != nil {
		return nil, err
	}
	if t.small = small(memory); !t.small {
		r.reserveMemory(a, t, memory)
	}
	if err := r.startRestorer(ctx, a, t); err != nil {
		t.dropInherited()
		return nil, err
	}
	if !t.small {
		if err := r.keepLazyPages(ctx, t, ctid); err != nil {
			if memory.LowMemory() {
				t.end()
				return nil, fmt.Errorf("its memory does not fit twice, and cannot be restored lazily here: %w", err)
			}
			r.log.Warn("memory can't be restored lazily here", "ctid", ctid, "err", err)
			t.dropInherited() // CRIU brings all of it
		}
	}
	if err := r.prepareRestore(a, t, memory); err != nil {
		t.end()
		return nil, err
	}
	if t.small {
		r.beginImages(a, t)
	}
	return t, nil
}

func (r *Runtime) startRestorer(ctx context.Context, a migrate.Attempt, t *targetMove) (err error) {
	parent := monitor.Config{StatusFile: r.statusFile(a.Container.CTID), Cgroups: cgroupDirs(t.manager), NewCgroupNS: true}
	cfg := criu.Config{Move: r.ownTable, Hold: true, Spawn: func(cmd *exec.Cmd) (int, func(), error) { return monitor.Start(parent, cmd) }}
	if t.inherit != nil {
		cfg.Inherit = r.inheritFile(a)
	}
	t.worker, err = r.worker(ctx, a.ID, roleTarget, cfg)
	if err != nil || oomScoreAdj() == nil {
		return err
	}
	// CRIU does not restore a value of 0, so the tasks would inherit the agent's protection from the OOM killer.
	if err = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", t.worker.Pid()), []byte("0"), 0); err != nil {
		t.worker.Kill()
	}
	return err
}

const inventoryImage = "inventory.img"

// prepareRestore gives CRIU its request before there are images. It gets ready, and then waits for the first one that it reads, which is a FIFO.
func (r *Runtime) prepareRestore(a migrate.Attempt, t *targetMove, memory *pagestore.Store) error {
	var err error
	if t.pages != nil {
		t.images = t.pages.Images()
	} else {
		if t.whole, err = lazypages.NewWhole(r.workDir(a.ID, roleTarget), memory); err != nil {
			return err
		}
		t.images = t.whole.Images()
	}
	if err := unix.Mkfifo(filepath.Join(t.images, inventoryImage), 0o600); err != nil {
		return fmt.Errorf("mkfifo: %w", err)
	}
	if t.opts, err = r.restoreOptions(a, t, t.images, t.pages != nil); err != nil {
		return err
	}
	return t.worker.PrepareRestore(t.opts)
}

// restoreOptions opens the images for CRIU, and says how they are to be restored.
func (r *Runtime) restoreOptions(a migrate.Attempt, t *targetMove, dir string, lazy bool) (*rpc.CriuOpts, error) {
	if t.files != nil {
		t.files.close()
	}
	var err error
	if t.files, err = openImageFiles(dir, r.workDir(a.ID, roleTarget)); err != nil {
		return nil, err
	}
	opts := commonOpts(t.files)
	opts.Root = proto.String(r.entrance(a.Container.CTID))
	opts.EvasiveDevices = proto.Bool(true)
	opts.ShellJob = proto.Bool(true) // else an open console must be a controlling terminal; init leads its session, so nothing else changes
	opts.LazyPages = proto.Bool(lazy)
	for _, e := range restorableMounts(r.deviceDir(a.Container.CTID), t.manager.Path("")) {
		opts.ExtMnt = append(opts.ExtMnt, &rpc.ExtMountMap{Key: proto.String(e.Key), Val: proto.String(e.Source)})
	}
	return opts, nil
}

// cgroupDirs are the container's cgroups, each once: some controllers share a hierarchy.
func cgroupDirs(m cgroups.Manager) []string {
	var dirs []string
	for _, d := range m.GetPaths() {
		dirs = append(dirs, d)
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// Discard implements [migrate.TargetEngine].
func (r *Runtime) Discard(ctx context.Context, a migrate.Attempt) error {
	ctid := a.Container.CTID
	defer r.locks.lock(ctid)()
	t, other := r.moves.target(a)
	if t != nil {
		t.end()
		r.moves.setTarget(a, nil)
	}
	errs := []error{r.endWork(ctx, a.ID, roleTarget)}
	_, ok, err := r.held(ctid)
	errs = append(errs, err)
	// Names of processes, devices and mounts carry no attempt: they are another's if another attempt is open, or if the container has
	// come here by another.
	if !ok && !other && err == nil {
		errs = append(errs, r.clean(ctid), removeIfThere(r.confPath(ctid)), removeIfThere(r.statusFile(ctid)), r.forgetTasks(ctid))
	}
	errs = append(errs, r.keepFormer(a), r.removeStage(r.stageDir(ctid, a.ID)), os.RemoveAll(r.imageDir(a.ID)))
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("discard %s of %s: %w", a.ID, ctid, err)
	}
	return nil
}

// end kills the worker and everything that it restored, and waits for that.
func (t *targetMove) end() {
	t.endBegin()
	t.whole.Close()
	t.dropShared()
	t.dropInherited()
	if t.kill != nil {
		t.kill()
	}
	t.worker.Kill()
	if t.kill == nil && t.files != nil { // else they are closed when the restore has ended
		t.files.close()
	}
	if t.kill != nil {
		select {
		case <-t.result:
		case <-time.After(settleLimit):
		}
	}
	t.carry.Close()
	t.endLazyPages()
}

// dropShared lets go of shared memory that was made beforehand. What CRIU has taken stays the container's.
func (t *targetMove) dropShared() {
	t.shared.Close()
	t.shared = nil
}

func removeIfThere(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
