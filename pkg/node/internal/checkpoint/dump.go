package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer/system"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/ahead"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/memcopy"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// dump is one of a container. CRIU is told of it while the container runs, and waits.
type dump struct {
	worker      *criu.Worker
	workerStart uint64          // its start time
	mounts      string          // its mount namespace
	memory      *memcopy.Copier // nil: all memory is in the images
	sleepers    *ahead.Sleepers
	log         *slog.Logger
	carry       *carry.Source
	devices     devicePacker
	calls       blocked.Calls
	box         *sandbox.Box
	cgroup      cgroups.Manager
	pids        func() ([]int, error)
	freezer     cgroup.Freezer
	pid         int    // of init
	start       uint64 // its start time
	inside      bool   // the worker is in the container's namespaces
	images      string // directory
	files       *imageFiles
	opts        *rpc.CriuOpts
	early       *criu.TaskImages
	ready       atomic.Pointer[func(image string) error] // for early
	done        atomic.Int64                             // processes that CRIU has dumped
	around      func() (*criu.Namespaces, error)         // see lookAround

	seizing bool // CRIU takes hold of the tasks, and thaws their cgroup for that
	begun   bool
	ended   chan error // CRIU's result, once
	halting sync.Once
}

// dumpNice is the nice value of a CRIU that dumps: the container stands still for as long as that one waits for a processor. One that
// restores lives in the container's cgroups, where it has nobody to get ahead of.
const dumpNice = -15

func hasten(w *criu.Worker, log *slog.Logger) {
	if err := unix.Setpriority(unix.PRIO_PROCESS, w.Pid(), dumpNice); err != nil {
		log.Debug("on a busy host the freeze takes longer", "err", err)
	}
}

// stallLimit is how long a dumping CRIU may be idle before it is killed.
const stallLimit = 4 * time.Second

// prepareDump has CRIU ready to dump.
func (s *Dumper) prepareDump(ctx context.Context, b *sandbox.Box) (_ *dump, err error) {
	ctid, m, pid, memory := b.CTID, b.Cgroups, b.Init, s.memory
	fr, err := cgroup.FreezerOf(m)
	if err != nil {
		return nil, err
	}
	init, err := system.Stat(pid)
	if err != nil {
		return nil, errors.Join(err, sandbox.ErrNotRunning)
	}
	d := &dump{
		memory: memory, sleepers: s.sleepers, log: s.log, box: b, cgroup: m, pids: s.pids(m), freezer: fr, pid: pid, start: init.StartTime,
		images: cmp.Or(s.Images, filepath.Join(s.workDir(s.id, roleSource), "images")), ended: make(chan error, 1),
	}
	if err := criu.ProbeKernel(ctx, s.cfg.CRIU); err != nil {
		return nil, err
	}
	fr.KeepFrozen()
	defer func() {
		if err != nil {
			fr.DropFrozen()
		}
	}()
	cfg := criu.Config{Pages: memory != nil, Dumps: pid}
	if err := criu.MayEnter(pid); err != nil && !errors.Is(err, criu.ErrSystemV) {
		s.log.Info("the freeze takes somewhat longer", "reason", err)
	} else {
		d.inside, cfg.Inside, cfg.DumpsIPC = true, pid, err != nil
	}
	if d.worker, err = s.worker(ctx, s.id, roleSource, cfg); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			d.end()
		}
	}()
	worker, err := system.Stat(d.worker.Pid())
	if err != nil {
		return nil, err
	}
	d.workerStart, d.mounts = worker.StartTime, mountNamespace(d.worker.Pid())
	hasten(d.worker, s.log)
	if err := sys.EmptyDir(d.images); err != nil {
		return nil, err
	}
	if d.early, err = criu.WatchTaskImages(d.images, func(image string) error { return (*d.ready.Load())(image) }); err != nil {
		return nil, err
	}
	if d.files, err = openImageFiles(d.images, s.workDir(s.id, roleSource)); err != nil {
		return nil, err
	}
	d.opts = commonOpts(d.files)
	d.opts.Pid = proto.Int32(int32(pid))
	d.opts.Root = proto.String(s.boxes.MountPoint(ctid))
	d.opts.LeaveRunning = proto.Bool(true)
	// CRIU thaws the cgroup to seize the tasks, and freezes it again when it is done: so they are never free in between.
	d.opts.FreezeCgroup = proto.String(fr.Dir)
	for _, e := range b.External() {
		d.opts.ExtMnt = append(d.opts.ExtMnt, &rpc.ExtMountMap{Key: proto.String(e.Destination), Val: proto.String(e.Key)})
	}
	if err := d.sleepers.Offer(d.opts); err != nil {
		return nil, err
	}
	return d, d.worker.PrepareDump(d.opts)
}

// lookAround begins to read what CRIU leaves out of the namespaces of the frozen container.
func (d *dump) lookAround() {
	if d.around = func() (*criu.Namespaces, error) { return nil, nil }; d.inside {
		d.around = sync.OnceValues(d.worker.LookAround)
		go func(look func() (*criu.Namespaces, error)) { _, _ = look() }(d.around) // run reports its error
	}
}

// seize has CRIU take hold of the tasks, which are frozen. run has to follow.
func (d *dump) seize() error {
	d.seizing = true
	return d.worker.Begin()
}

// run dumps, and returns when the images are complete: CRIU still has to let go of the tasks.
func (d *dump) run(ctx context.Context, last *memory.Round, tmpfs ownTmpfs, ready func(string) error) (sent memory.Sent, err error) {
	d.seizing, d.begun = true, true
	defer context.AfterFunc(ctx, d.halt)()
	life, over := context.WithTimeout(context.WithoutCancel(ctx), criuLimit)
	var stalled atomic.Bool
	go func() {
		stalled.Store(d.worker.AwaitStallOf(life, stallLimit, func() []int { return cgroup.Threads(d.cgroup) }))
		if stalled.Load() || errors.Is(life.Err(), context.DeadlineExceeded) {
			d.halt()
		}
	}()
	copying, stop := context.WithCancelCause(ctx) // ends also when CRIU has failed
	defer stop(nil)
	if last == nil {
		d.sleepers.Close()
	}
	edits := sync.OnceValue(func() blocked.Edits { return d.calls.Edits(d.images, d.sleepers.Threads()) }) // when there are images
	d.ready.Store(new(func(image string) error {
		if strings.HasPrefix(filepath.Base(image), "mm-") {
			d.done.Add(1)
		}
		if err := edits().One(filepath.Base(image)); err != nil {
			return err
		}
		return ready(image)
	}))
	defer func() { err = errors.Join(err, d.early.Stop()) }()
	if d.around == nil {
		d.lookAround()
	}
	dumped, complete, held := make(chan struct{}), make(chan struct{}), make(chan struct{})
	holds := sync.OnceFunc(func() { close(held) })
	save := sync.OnceValue(func() error { return d.carry.Save(copying) })
	admitting, endAdmitting := context.WithCancel(life)
	defer endAdmitting()
	admit := sync.OnceValue(func() error { return d.admitStopped(admitting.Done()) })
	go func() { _ = admit() }() // the PostDump hook reports its error
	seized := func() error {
		endAdmitting()
		_ = admit() // from here on the cgroups of every thread are read
		return errors.Join(ctx.Err(), d.carry.Seized(copying))
	}
	hooks := criu.Hooks{
		criu.QueryExtFiles: func(context.Context, int) error {
			defer holds()
			return seized()
		},
		criu.PostDump: func(context.Context, int) error {
			close(dumped)
			err := errors.Join(ctx.Err(), admit(), edits().All(), save())
			if err == nil {
				err = d.carry.Write(copying, d.images)
			}
			if err == nil {
				_ = unix.Setpriority(unix.PRIO_PROCESS, d.worker.Pid(), 0) // sending the images is more urgent than its cleanup
				close(complete)
			}
			return err
		},
	}
	if last != nil {
		d.memory.Begin(copying, last, viewer{d.worker, d, admitting.Done()})
		hooks[criu.QueryExtFiles] = func(context.Context, int) error {
			defer holds()
			if err := seized(); err != nil {
				return err
			}
			if err := d.memory.Looked(ctx); err != nil {
				return err
			}
			if err := d.sleepers.Decide(d.calls); err != nil {
				return err
			}
			files, err := tmpfs.pack(filepath.Join(d.images, tmpfsImage), d.pid, d.memory.File)
			if len(files) > 0 {
				err = d.worker.HideFiles(files)
			}
			return err
		}
	}
	for point, hook := range hooks { // CRIU gets its answer, and cleans up
		hooks[point] = func(_ context.Context, pid int) error {
			return wait.DoOrLeave(ctx, func() error { return hook(ctx, pid) })
		}
	}
	go func() {
		defer over()
		defer d.files.close()
		defer holds()
		var err error
		if last == nil {
			err = d.worker.Dump(context.WithoutCancel(ctx), d.opts, hooks)
		} else {
			err = d.worker.DumpPages(context.WithoutCancel(ctx), d.opts, hooks, d.images, d.memory)
		}
		if err != nil && stalled.Load() {
			err = fmt.Errorf("no progress for %v: %w", stallLimit, err)
		}
		if err != nil {
			stop(err)
		}
		d.ended <- err
	}()
	// All only read, from tasks that stand still; and not before CRIU holds those, which waits for this process.
	var g errgroup.Group
	g.Go(func() error {
		<-held
		_ = save() // the PostDump hook reports its error
		return nil
	})
	g.Go(func() error {
		<-held
		packer := d.devices
		if last != nil {
			if err := d.memory.Looked(copying); err != nil {
				return err
			}
			packer.beforehand = d.memory.File
		}
		packer.neighbours, _ = network.Neighbours(d.pid) // without them it has to ask, and if it has no device there are none
		return packDevices(filepath.Join(d.images, devicesImage), tmpfs.devices, packer)
	})
	g.Go(func() error {
		<-held
		d.showMappings(complete)
		return nil
	})
	var copied memory.Sent
	g.Go(func() (err error) {
		_ = d.await(dumped) // a failure is seen below
		if last != nil {
			copied, err = d.memory.End(copying)
		}
		around, unseen := d.around()
		if err = errors.Join(d.await(complete), err, unseen); err == nil && around != nil {
			err = around.Complete(d.images)
		}
		return err
	})
	sent, err = wait.OrLeave(copying, func() (memory.Sent, error) { err := g.Wait(); return copied, err })
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(copying), err)
	}
	return sent, errors.Join(err, ctx.Err())
}

// await waits for a step of the dump, and fails if CRIU ends without it.
func (d *dump) await(step <-chan struct{}) error {
	select {
	case <-step:
		return nil
	case err := <-d.ended:
		d.ended <- err
		select {
		case <-step:
			return nil
		default:
			return errors.Join(err, errors.New("there are no images"))
		}
	}
}

// showMappings reads the mappings of processes for CRIU. That begins with the first and this with the last, until they meet.
func (d *dump) showMappings(complete <-chan struct{}) {
	all, _ := d.pids() // CRIU reads them as well
	all = slices.DeleteFunc(all, func(pid int) bool { return asleep.Of(pid) != nil })
	slices.Sort(all)
	for i := len(all) - 1; i > int(d.done.Load()); i-- {
		select {
		case <-complete:
			return
		default:
			_ = d.worker.ShowMappings(all[i])
		}
	}
}

// alive tells whether it is still about what runs.
func (d *dump) alive() bool { return sys.Alive(d.pid, d.start) }

// end ends CRIU, whatever it does.
func (d *dump) end() {
	defer d.freezer.DropFrozen()
	if d.halt(); d.begun {
		return
	}
	if d.early != nil {
		_ = d.early.Stop()
	}
	if d.files != nil {
		d.files.close()
	}
}

func (s *Dumper) endDump() {
	if s.dump != nil {
		s.dump.end()
		s.dump = nil
	}
}

// Dump writes the images of the frozen container into dir: see SourceEngine.Dump in package migrate for last and ready.
func (s *Dumper) Dump(ctx context.Context, dir string, last *memory.Round, ready func(string) error) (sent memory.Sent, err error) {
	if last != nil && s.memory == nil {
		return sent, errors.New("its memory has not been copied")
	}
	if d := s.dump; d != nil && (d.begun || !d.alive() || (d.memory != nil) != (last != nil)) { // it was prepared for something else
		s.endDump()
	}
	if last == nil {
		s.memory = nil
	}
	if err := s.Arm(ctx); err != nil {
		return sent, err
	}
	if ok, err := s.dump.freezer.Frozen(); !s.dump.seizing && (err != nil || !ok) {
		return sent, errors.Join(err, errors.New("it is not frozen"))
	}
	s.dump.calls, s.sound = s.calls, false
	ctx, end := s.growth.guard(ctx)
	defer end()
	sent, err = s.dump.run(ctx, last, s.ownTmpfs(), ready)
	s.growth.stop()
	if err == nil {
		err = s.deliver(dir)
	}
	if err == nil {
		err = wait.DoOrLeave(ctx, s.dump.box.SyncShared) // another host may read what this one has written
	}
	if err != nil {
		s.endDump()
		return sent, errors.Join(outgrown(ctx, err), s.fence(ctx))
	}
	return sent, nil
}

// EndDump waits until CRIU has let go of the tasks, and they are as frozen as before.
func (s *Dumper) EndDump(ctx context.Context) error {
	if s.dump == nil {
		return nil // that was in a former life of the agent
	}
	var err error
	select {
	case err = <-s.dump.ended:
		s.dump.ended <- err
	case <-ctx.Done():
		return ctx.Err()
	}
	d := s.dump
	s.dump = nil
	d.freezer.DropFrozen()
	s.logCRIUTime("dump", d.worker)
	if err == nil {
		var ok bool
		if ok, err = d.freezer.Settled(ctx); err == nil && !ok {
			err = errors.New("processes ran while they were dumped")
		}
	}
	if err != nil {
		return fmt.Errorf("dump %s: %w", s.c.CTID, errors.Join(err, s.fence(ctx)))
	}
	s.sound = true
	return nil
}

// fence freezes the tasks again: a CRIU that failed or was killed may have left them running, and they must not, before the verdict is known.
func (s *Dumper) fence(ctx context.Context) error {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return err
	}
	fr, err := cgroup.FreezerOf(m)
	if err != nil {
		return err
	}
	return errors.Join(fr.Freeze(context.WithoutCancel(ctx)), s.mend())
}

// Attaching to a stopped thread waits until the thread has changed from stopped to traced, which the v1 freezer does not let it do. So
// such a thread visits the parent cgroup, which is not frozen. It cannot reach its program there: it is stopped, and whoever could
// continue it is frozen.

// admitStopped helps CRIU past stopped threads until it holds all tasks.
func (d *dump) admitStopped(held <-chan struct{}) error {
	if d.freezer.V2 {
		return nil
	}
	for {
		select {
		case <-held:
			return nil
		case <-time.After(2 * time.Millisecond):
		}
		tid := d.worker.Attaching()
		if tid == 0 || !blocked.Stopped(tid) {
			continue
		}
		if err := cgroups.WriteFile(filepath.Dir(d.freezer.Dir), "tasks", strconv.Itoa(tid)); err != nil {
			return fmt.Errorf("stopped thread %d: %w", tid, err)
		}
		for end := time.Now().Add(time.Second); d.worker.Attaching() == tid && time.Now().Before(end); {
			sys.Nap(cgroup.FreezePoll)
		}
		if err := cgroups.WriteFile(d.freezer.Dir, "tasks", strconv.Itoa(tid)); err != nil {
			return fmt.Errorf("stopped thread %d: %w", tid, err)
		}
	}
}
