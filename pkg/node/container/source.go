package container

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/memcopy"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// sourceMove is what a source has armed. After a restart of the agent there is none: the freezer and the bridge port still hold.
type sourceMove struct {
	attempt string
	memory  *memcopy.Copier // nil: all memory comes with the dump. The migration closes it
	dump    *dump           // nil: none is prepared, or under way
	holder  network.Holders
	calls   blocked.Calls // that the freeze has interrupted
	cpuUse  int64         // before it was slowed down, in microseconds per period; 0: it was not

	carry     *carry.Source // nil: not armed
	peerUnits []string      // the units of the target; nil: the same as here

	// Of a dump for a suspension or snapshot.
	images  string // the directory on a disk that CRIU writes to
	inPlace bool   // the processes come back to the same files
}

// abandon lets go of everything without touching the container.
func (s *sourceMove) abandon() {
	s.endDump()
	s.carry.Close()
	s.carry = nil
	if s.holder != nil {
		h := s.holder
		s.holder = nil
		time.AfterFunc(drain, func() { _ = h.Close() })
	}
}

// Root implements [migrate.SourceEngine].
func (r *Runtime) Root(a migrate.Attempt) string {
	if a.Container.Spec.Storage != "" {
		return r.nothing() // the files are there already
	}
	dir, err := r.files(context.Background(), r.rootDir(a.Container.CTID))
	if err != nil {
		r.log.Error("an image cannot be mounted", "ctid", a.Container.CTID, "err", err)
		return r.rootDir(a.Container.CTID) // a link, which no transfer follows
	}
	return dir
}

// ConsoleLog implements [migrate.SourceEngine].
func (r *Runtime) ConsoleLog(a migrate.Attempt) string { return r.consoleLog(a.Container.CTID) }

// Track starts to follow what changes in the container's root. Where the kernel or the file system can't report changes, the tracker has
// each round look at every file.
func (r *Runtime) Track(_ context.Context, a migrate.Attempt) (rootsync.Tracker, error) {
	return r.track(a, r.Root(a))
}

func (r *Runtime) track(a migrate.Attempt, root string) (rootsync.Tracker, error) {
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return nil, err
	}
	tasks := func() ([]int, error) { return pids(m) }
	w, err := fswatch.Start(root, tasks)
	if err == nil {
		return w, nil
	}
	slog.Warn("each round of copying files has to look at all of them", "migration", a.ID, "container", a.Container.CTID, "reason", err)
	return fswatch.NewUnwatched(root, tasks, err)
}

// CopyMemory implements [migrate.SourceEngine].
func (r *Runtime) CopyMemory(_ context.Context, a migrate.Attempt) (memory.Source, error) {
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return nil, err
	}
	devices := r.deviceDir(a.Container.CTID)
	files := func() []*os.File {
		all := largeDevices(devices)
		if tasks, err := pids(m); err == nil {
			all = append(all, largeInTmpfs(findInit(tasks), devices)...)
		}
		return all
	}
	c := memcopy.New(func() ([]int, error) { return pids(m) }, files, r.cfg.MemoryOpener, r.log.With("migration", a.ID, "ctid", a.Container.CTID))
	r.moves.source(a).memory = c
	return c, nil
}

// Arm implements [migrate.SourceEngine].
func (r *Runtime) Arm(ctx context.Context, a migrate.Attempt) error {
	s := r.moves.source(a)
	if s.dump == nil && a.Container.Spec.Storage != "" {
		if err := syncFS(r.rootDir(a.Container.CTID)); err != nil { // so that little is left to write under the freeze
			return fmt.Errorf("arm %s: %w", a.Container.CTID, err)
		}
	}
	if s.dump == nil {
		d, err := r.prepareDump(ctx, a, s.memory)
		if err != nil {
			return fmt.Errorf("arm %s: %w", a.Container.CTID, err)
		}
		s.dump = d
	}
	if err := r.armUnits(ctx, a, s); err != nil {
		s.abandon()
		return fmt.Errorf("arm %s: %w", a.Container.CTID, err)
	}
	if n, ok := r.attachment(a.Container); ok && s.holder == nil {
		h, err := n.Hold()
		if err != nil {
			s.abandon()
			return fmt.Errorf("arm %s: %w", a.Container.CTID, err)
		}
		s.holder = h
	}
	return nil
}

const (
	roleSource = "src"
	roleTarget = "dst"
)

func (r *Runtime) freezerOf(a migrate.Attempt) (freezer, error) {
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return freezer{}, err
	}
	return newFreezer(m)
}

// Freeze implements [migrate.SourceEngine].
func (r *Runtime) Freeze(ctx context.Context, a migrate.Attempt) error {
	if err := r.freeze(ctx, a); err != nil {
		err = fmt.Errorf("freeze %s: %w", a.Container.CTID, err)
		return errors.Join(err, r.Thaw(context.WithoutCancel(ctx), a))
	}
	return nil
}

func (r *Runtime) freeze(ctx context.Context, a migrate.Attempt) error {
	if err := r.Arm(ctx, a); err != nil {
		return err
	}
	n, networked := r.attachment(a.Container)
	s := r.moves.source(a)
	if !s.dump.alive() {
		return ErrNotRunning
	}
	if err := r.liftIOLimits(s.dump.cgroup.GetPaths(), a.Container); err != nil {
		return err
	}
	// First nothing comes in any more, so that the kernel acknowledges nothing that no process will see. Then the tasks stop. Then nothing
	// goes out: what they had sent has left, for the frames of a device pair are handed over as they are sent.
	stop := func() error {
		before := blocked.Observe(threads(s.dump.cgroup))
		if networked {
			if err := failpoint.Do(ctx, failpoint.HostFence, s.holder.Redirect); err != nil {
				return err
			}
		}
		return failpoint.Do(ctx, failpoint.HostFreeze, func() error { return s.freezeWhole(ctx, before) })
	}
	if err := s.carry.Freeze(ctx, stop, s.drain); err != nil {
		return err
	}
	if err := setCPUQuota(s.dump.cgroup, unlimited); err != nil {
		return err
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

// Halt implements [migrate.SourceEngine].
func (r *Runtime) Halt(ctx context.Context, a migrate.Attempt) error {
	if _, st, _, err := r.running(a.Container.CTID); err != nil || st == libcontainer.Stopped {
		return err
	}
	return r.Stop(ctx, a.Container)
}

// endRepair heals the sockets that a killed dump left unable to send.
func (r *Runtime) endRepair(a migrate.Attempt) error {
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return err
	}
	all, err := pids(m)
	if err != nil {
		return err
	}
	n, err := criu.EndTCPRepair(all)
	if n > 0 {
		r.log.Info("took sockets out of repair mode", "ctid", a.Container.CTID, "migration", a.ID, "sockets", n)
	}
	return err
}

// ReadMemory implements [migrate.SourceEngine].
func (r *Runtime) ReadMemory(a migrate.Attempt) (func(id, first uint64, buf []byte) error, error) {
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return nil, err
	}
	all, err := pids(m)
	if err == nil && len(all) == 0 {
		err = ErrNotRunning
	}
	if err != nil {
		return nil, fmt.Errorf("memory of %s: %w", a.Container.CTID, err)
	}
	return memcopy.NewReader(all).Read, nil
}

// Thaw implements [migrate.SourceEngine].
func (r *Runtime) Thaw(ctx context.Context, a migrate.Attempt) error {
	ctid := a.Container.CTID
	defer r.locks.lock(ctid)()
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return fmt.Errorf("thaw %s: %w", ctid, err)
	}
	fr, err := newFreezer(m)
	if err != nil {
		return fmt.Errorf("thaw %s: %w", ctid, err)
	}
	s := r.moves.source(a)
	s.endDump()
	fr.dropFrozen() // a former agent's
	// Whatever still has a hold on the tasks goes first; then the way for frames is open before anybody can send.
	errs := []error{r.endWork(ctx, a.ID, roleSource)}
	if _, st, _, err := r.running(ctid); err == nil && st == libcontainer.Stopped {
		// It was killed meanwhile, or died of a killed dump: an ordinary end of a container, which the agent sees by itself.
		r.log.Warn("nothing is left to thaw", "ctid", ctid, "migration", a.ID)
		r.moves.endSource(a)
		return errors.Join(errs...)
	}
	errs = append(errs, r.endRepair(a))
	r.abortUnits(ctid, s)
	n, networked := r.attachment(a.Container)
	if networked {
		errs = append(errs, n.Open())
		for _, c := range n {
			if c.Uplink != "" { // whoever has asked for it during the freeze waits for an answer, and else asks again
				_ = network.Announce(context.WithoutCancel(ctx), c)
			}
		}
	}
	if err := r.Throttle(ctx, a, 1); err != nil { // a wrong quota must not keep the abort open and the container locked
		r.log.Error("cannot restore the CPU limit; 'set --cpus' or a restart applies it again", "ctid", ctid, "migration", a.ID, "err", err)
	}
	r.restoreIOLimits(m.GetPaths(), a.Container)
	errs = append(errs, failpoint.Do(ctx, failpoint.HostThaw, func() error { return s.thawTasks(fr, m) }))
	if s.holder != nil {
		held, dropped, err := s.holder.PutBack()
		errs = append(errs, err)
		r.log.Debug("frames put back", "ctid", ctid, "migration", a.ID, "held", held, "dropped", dropped)
	}
	r.moves.endSource(a)
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("thaw %s: %w", ctid, err)
	}
	return nil
}

// Forward implements [migrate.SourceEngine].
func (r *Runtime) Forward(_ context.Context, a migrate.Attempt) error {
	n, networked := r.attachment(a.Container)
	if !networked {
		return nil
	}
	err := n.Forget()
	if s := r.moves.source(a); s.holder != nil {
		held, dropped, perr := s.holder.Forward()
		err = errors.Join(err, perr)
		r.log.Debug("frames forwarded", "ctid", a.Container.CTID, "migration", a.ID, "held", held, "dropped", dropped)
	}
	r.moves.endSource(a)
	if err != nil {
		return fmt.Errorf("forward frames of %s: %w", a.Container.CTID, err)
	}
	return nil
}

// Destroy implements [migrate.SourceEngine].
func (r *Runtime) Destroy(ctx context.Context, a migrate.Attempt) error {
	ctid := a.Container.CTID
	r.moves.endSource(a)
	rec, ok, err := r.held(ctid)
	if err != nil {
		return fmt.Errorf("destroy %s: %w", ctid, err)
	}
	err = r.endWork(ctx, a.ID, roleSource)
	// A copy of a later epoch came back here since: it is not the one that this attempt moved away.
	if ok && rec.Epoch <= a.Epoch {
		err = errors.Join(err, r.Remove(ctx, ctid, rec.Epoch))
	}
	err = errors.Join(err, os.RemoveAll(r.imageDir(a.ID)))
	if err != nil {
		return fmt.Errorf("destroy %s: %w", ctid, err)
	}
	return nil
}
