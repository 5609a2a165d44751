package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/ahead"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mappings"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/robust"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/memcopy"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Dumper freezes and dumps one container, and thaws it or lets go of it. A new one can thaw what a former agent has frozen.
type Dumper struct {
	job
	// Set these before Arm.
	Readers   []string // what the engine that is to restore [Engine.Carries]; nil: the same as here
	Images    string   // the directory that CRIU writes to; empty: one in memory
	NewInodes bool     // see [Engine.Blockers]
	Audit     AuditMode
	InPlace   bool // the processes come back to these very files

	memory   *memcopy.Copier // nil: all memory comes with the dump. The caller closes it
	dump     *dump           // nil: none is prepared, or under way
	sleepers *ahead.Sleepers // nil: none were dumped ahead
	holder   network.Holders
	leased   network.Interfaces // with the addresses that it had when it was armed
	calls    blocked.Calls      // that the freeze has interrupted
	cpuUse   int64              // before it was slowed down, in microseconds per period; 0: it was not
	carry    *carry.Source      // nil: not armed
	growth   *growth            // nil: it is not frozen for a dump
	standby  bool               // twins are wanted
	sound    bool               // it has nothing left of a CRIU

	frozen atomic.Pointer[[]int] // its processes, while it is frozen for a dump
}

// pids returns a function that lists the container's processes. The kernel takes a microsecond for each, so a freeze asks it once.
func (s *Dumper) pids(m cgroups.Manager) func() ([]int, error) {
	return func() ([]int, error) {
		if all := s.frozen.Load(); all != nil {
			return slices.Clone(*all), nil
		}
		return cgroup.Pids(m)
	}
}

// Dumper does nothing yet.
func (e *Engine) Dumper(id string, c cluster.Container, log *slog.Logger) *Dumper {
	return &Dumper{job: job{e, id, c, log}}
}

// Abandon lets go of everything without touching the container.
func (s *Dumper) Abandon() {
	s.disarm()
	s.sleepers.Close()
	s.sleepers = nil
}

// disarm lets go of what belongs to one dump.
func (s *Dumper) disarm() {
	s.frozen.Store(nil)
	s.growth.stop()
	s.endDump()
	s.carry.Close()
	s.carry = nil
	if s.holder != nil {
		h := s.holder
		s.holder = nil
		time.AfterFunc(drain, func() { _ = h.Close() })
	}
}

// Close is Abandon, and removes what CRIU has left, also that of a former agent.
func (s *Dumper) Close(ctx context.Context) error {
	s.Abandon()
	s.endAhead(ctx)
	return s.endWork(ctx, s.id, roleSource)
}

// CopyMemory begins to copy the memory of the container's processes while they run.
func (s *Dumper) CopyMemory(ctx context.Context) (memory.Source, error) {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return nil, err
	}
	s.dropFreed(ctx)
	tmpfs := s.ownTmpfs()
	init := func() int {
		tasks, _ := cgroup.Pids(m) // the round fails for that
		return sys.FindInit(tasks)
	}
	files := func() []*os.File { return append(largeDevices(tmpfs.devices), tmpfs.large(init())...) }
	s.memory = memcopy.New(s.pids(m), files, s.cfg.MemoryOpener, s.log)
	s.memory.Homes, s.memory.Prefills = func() map[uint32]memory.Segment { return tmpfs.homes(init()) }, s.targetPrepares()
	return memoryAndSleepers{&rounds{Source: s.memory, look: s.turnToLook(s.c.CTID)}, s}, nil
}

// dropFreed comes before each step that takes memory, while the container runs: see [mappings.DropFreed].
func (s *Dumper) dropFreed(ctx context.Context) {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil || s.frozen.Load() != nil {
		return
	}
	all, _ := cgroup.Pids(m) // the step fails for that
	all = slices.DeleteFunc(all, func(pid int) bool { return asleep.Of(pid) != nil })
	err = wait.DoOrLeave(ctx, func() (failed error) {
		for i := 0; i < len(all) && ctx.Err() == nil; i++ {
			failed = cmp.Or(failed, mappings.DropFreed(ctx, all[i]))
		}
		return failed
	})
	if err != nil && ctx.Err() == nil {
		s.log.Warn("memory that was freed with MADV_FREE will count as used", "err", err)
	}
}

func (s *Dumper) targetPrepares() bool {
	return slices.Contains(s.Readers, carry.CRIUFeature(criu.FeaturePrepared))
}

func (s *Dumper) ownTmpfs() ownTmpfs {
	return ownTmpfs{devices: s.boxes.DeviceDir(s.c.CTID), readOnly: s.targetPrepares()}
}

// Arm starts whatever can be started before the freeze. Idempotent.
func (s *Dumper) Arm(ctx context.Context) error {
	if err := s.arm(ctx); err != nil {
		s.Abandon()
		return fmt.Errorf("arm %s: %w", s.c.CTID, err)
	}
	return nil
}

func (s *Dumper) arm(ctx context.Context) (err error) {
	if s.dump == nil {
		b, err := s.boxes.RunningBox(s.c)
		if err == nil {
			err = b.SyncShared() // so that little is left to write under the freeze
		}
		if err == nil {
			s.dump, err = s.prepareDump(ctx, b)
		}
		if err != nil {
			return err
		}
	}
	if err := s.armUnits(ctx, s.dump.box); err != nil {
		return err
	}
	if n, ok := s.net.Of(s.c); ok && s.holder == nil {
		s.leased = n.WithLeases(s.dump.box.Init)
		s.holder, err = s.leased.Hold()
	}
	return err
}

func (s *Dumper) armUnits(ctx context.Context, b *sandbox.Box) (err error) {
	if s.Readers == nil {
		s.Readers = s.Carries()
	}
	s.dump.devices = devicePacker{idBase: b.IDBase, granted: b.PortableNodes(), basic: !slices.Contains(s.Readers, extendedDevices)}
	if s.carry == nil && s.dump.devices.basic {
		if err := checkBasicDevices(s.dump.devices, b.DeviceDir(), s.memory != nil); err != nil {
			return err
		}
	}
	if s.carry == nil {
		s.dropFreed(ctx)
		g := s.guest(b, func(v storage.Volume) bool { return s.InPlace || stableUnless(s.NewInodes)(v) })
		identify(ctx, g, b, s.forecast)
		g.SleepersImages, g.Pids = s.sleepers.Dir(), s.pids(b.Cgroups)
		var units func() []carry.Unit
		if units, err = s.sourceUnits(b); err == nil {
			readers := s.Readers
			s.carry, err = look(ctx, s.Engine, b, func(ctx context.Context) (*carry.Source, error) { return carry.Arm(ctx, g, units, readers) })
		}
		if err == nil {
			s.carry.DetectAgain(judgesProcesses)
			s.readSleepers(b)
		}
	}
	s.dump.carry = s.carry
	return err
}

// Freeze cuts the network off, holding its frames, and freezes all tasks. Whatever it returns, thaw or end the container.
func (s *Dumper) Freeze(ctx context.Context) error {
	if err := s.Arm(ctx); err != nil {
		return err
	}
	n, networked := s.net.Of(s.c)
	if !s.dump.alive() {
		return sandbox.ErrNotRunning
	}
	if err := s.dump.box.LimitIO(false); err != nil {
		return err
	}
	// A task has to run to be frozen, and one that has used up its quota may wait several periods for that.
	if err := cgroup.SetCPUQuota(s.dump.cgroup, cgroup.Unlimited); err != nil {
		return err
	}
	// First nothing comes in any more, so that the kernel acknowledges nothing that no process will see. Then the tasks stop. Then nothing
	// goes out: what they had sent has left, for the frames of a device pair are handed over as they are sent.
	stop := func() error {
		before, err := observe(ctx, s.dump.cgroup)
		if err != nil {
			return err
		}
		if networked {
			if err := failpoint.Do(ctx, failpoint.HostFence, s.holder.Redirect); err != nil {
				return err
			}
		}
		if err = failpoint.Do(ctx, failpoint.HostFreeze, func() error { return s.freezeWhole(ctx, before) }); err == nil {
			s.dump.lookAround()
		}
		return err
	}
	s.growth.stop()
	s.growth = s.watchGrowth(s.dump.box)
	s.growth.spare(s.sleepers.Len())
	ctx, end := s.growth.guard(ctx)
	defer end()
	s.sound = true
	if err := s.carry.Quiet(ctx, stop, s.drain); err != nil {
		return outgrown(ctx, err)
	}
	s.sound = false
	if err := s.carry.Frozen(ctx); err != nil {
		return outgrown(ctx, err)
	}
	if _, err := s.dump.around(); errors.Is(err, criu.ErrSystemV) { // the first was made since Arm, and only a CRIU outside that namespace dumps it
		s.endDump()
		if err := s.Arm(ctx); err != nil {
			return err
		}
		dumpedAgain(s.log, s.sleepers.Frozen())
	}
	if err := s.dump.seize(); err != nil {
		return err
	}
	if !networked {
		return nil
	}
	if err := failpoint.Do(ctx, failpoint.HostUnplug, n.Close); err != nil {
		return err
	}
	return s.holder.Loosen()
}

// drain lets a frozen container finish what it has begun, while new connections wait in the holder.
func (s *Dumper) drain() error {
	if err := s.thawTasks(s.dump.freezer, s.dump.cgroup); err != nil || s.holder == nil {
		return err
	}
	return s.holder.Drain()
}

// thawTasks thaws a container and restarts the system calls that the freeze has interrupted.
func (s *Dumper) thawTasks(fr cgroup.Freezer, m cgroups.Manager) error {
	calls := s.calls
	s.calls = nil
	s.frozen.Store(nil)
	if frozen, _ := fr.Frozen(); !frozen {
		s.sleepers.Close()
		return fr.Thaw()
	}
	if calls == nil { // a former agent froze it
		calls = blocked.Sleepers(nil).Interrupted(cgroup.Threads(m), !fr.V2)
	}
	s.sleepers.Thaw(calls)
	return errors.Join(fr.Recall(m), calls.Thaw(fr.Thaw))
}

// ReadMemory opens the memory of the frozen processes.
func (s *Dumper) ReadMemory() (func(id, first uint64, buf []byte) error, error) {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return nil, err
	}
	all, err := cgroup.Pids(m)
	if err == nil && len(all) == 0 {
		err = sandbox.ErrNotRunning
	}
	if err != nil {
		return nil, fmt.Errorf("memory of %s: %w", s.c.CTID, err)
	}
	return memcopy.NewReader(all).Read, nil
}

// Thaw has the tasks run again, with their network and the frames that were held. The caller has the container's lock.
func (s *Dumper) Thaw(ctx context.Context) error {
	defer s.endAhead(ctx)
	defer s.Abandon()
	return s.thaw(ctx, func(lost error) { s.log.Error("some state was lost in the aborted dump", "err", lost) })
}

// Resume is Thaw for a container that is to be dumped again: its sleepers are kept. It also fails if the container runs, and has lost something.
func (s *Dumper) Resume(ctx context.Context) error {
	var loss error
	err := s.thaw(ctx, func(lost error) {
		loss = fmt.Errorf("the thaw for twins has lost state: %w; migrate with --standby=false", lost)
	})
	return errors.Join(err, loss)
}

func (s *Dumper) thaw(ctx context.Context, lose func(error)) error {
	ctid := s.c.CTID
	b, err := s.boxes.Box(s.c, sandbox.Running)
	if err != nil {
		return fmt.Errorf("thaw %s: %w", ctid, err)
	}
	fr, err := cgroup.FreezerOf(b.Cgroups)
	if err != nil {
		return fmt.Errorf("thaw %s: %w", ctid, err)
	}
	s.growth.stop()
	s.endDump()
	fr.DropFrozen() // a former agent's
	// Whatever still has a hold on the tasks goes first; then the way for frames is open before anybody can send.
	errs := []error{s.endWork(ctx, s.id, roleSource)}
	if _, st, _, err := s.boxes.Running(ctid); err == nil && st == libcontainer.Stopped {
		// It was killed meanwhile, or died of a killed dump: an ordinary end of a container, which the agent sees by itself.
		s.log.Warn("nothing is left to thaw")
		s.disarm()
		return errors.Join(errs...)
	}
	errs = append(errs, s.mend())
	if err := s.carry.Abort(); err != nil { // that must not keep it frozen
		lose(err)
	}
	n, networked := s.net.Of(s.c)
	if networked {
		errs = append(errs, n.Open())
		for _, c := range n {
			if c.Uplink != "" { // whoever has asked for it during the freeze waits for an answer, and else asks again
				_ = network.Announce(context.WithoutCancel(ctx), c)
			}
		}
	}
	if err := s.Throttle(ctx, 1); err != nil { // a wrong quota must not keep the abort open and the container locked
		s.log.Error("cannot restore the CPU limit; 'set --cpus' or a restart applies it again", "err", err)
	}
	if err := b.LimitIO(true); err != nil {
		s.log.Error("the container runs without its I/O limits; set or a restart applies them again", "err", err)
	}
	errs = append(errs, failpoint.Do(ctx, failpoint.HostThaw, func() error { return s.thawTasks(fr, b.Cgroups) }))
	if s.holder != nil {
		held, dropped, err := s.holder.PutBack()
		errs = append(errs, err)
		s.log.Debug("frames put back", "held", held, "dropped", dropped)
	}
	s.disarm()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("thaw %s: %w", ctid, err)
	}
	return nil
}

// Forward puts the held frames back on the wire, for a container that is elsewhere by now.
func (s *Dumper) Forward() error {
	n, networked := s.net.Of(s.c)
	if !networked {
		return nil
	}
	err := n.Forget()
	if s.holder != nil {
		held, dropped, perr := s.holder.Forward()
		err = errors.Join(err, perr)
		s.log.Debug("frames forwarded", "held", held, "dropped", dropped)
	}
	s.Abandon()
	go s.forgetConnections(s.leased) // a large table takes a second
	if err != nil {
		return fmt.Errorf("forward frames of %s: %w", s.c.CTID, err)
	}
	return nil
}

// Disown prepares frozen tasks that live on in a dump for being killed. They must never run again.
func (s *Dumper) Disown() {
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return // nor can they be killed
	}
	if fr, err := cgroup.FreezerOf(m); err == nil {
		if frozen, _ := fr.Frozen(); !frozen {
			return
		}
	}
	if err := robust.Disown(cgroup.Threads(m)); err != nil {
		s.log.Warn("the end of this copy may release mutexes in its files", "err", err)
	}
}
