package twins

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/pstree"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timens"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// Update is what makes the twins equal to a later dump.
type Update struct {
	*Set
	last  *dump
	kept  map[int][]Sleeper
	stale map[uint32]error // the files of the early dump that have changed under the twins
	ahead time.Duration    // of the twins' clocks, as of since
	since time.Time

	changes []*change
	byPID   map[int]*change
	ends    []*pstree.PstreeEntry
	fileChanges
}

// Sleeper is a thread of a process that has slept since the early dump, and has no images in the last.
type Sleeper struct {
	ID   int
	Args *[5]uint64 // of its call, if they have changed
}

// Compare tells why the twins cannot become the dump in dir. It changes nothing. The container's files are as that dump has them.
func (s *Set) Compare(dir string, kept map[int][]Sleeper) (*Update, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spoiled != nil {
		return nil, s.spoiled
	}
	last, err := readDump(dir, func(pid int) bool { _, ok := kept[pid]; return ok }, s.cfg.Foreign)
	if err != nil {
		return nil, err
	}
	u := &Update{Set: s, last: last, kept: kept, byPID: make(map[int]*change, len(last.tree)), fileChanges: newFileChanges()}
	if u.stale, err = s.askWitnesses(); err != nil {
		return nil, err
	}
	unfit := func() error { return last.unfit(s.mounts) }
	for _, step := range []func() error{unfit, u.compareClocks, u.compareRest, u.compareTrees, u.doubtProcFiles, u.compareProcesses, u.compareFiles, u.compareSegments, u.planLocks} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return u, nil
}

// Makes tells whether the update makes the file of a descriptor anew.
func (u *Update) Makes(at carry.Ref) bool {
	c := u.byPID[at.PID]
	if c == nil || c.now.fds[at.FD] == nil {
		return false
	}
	_, paired := u.pairs.early[c.now.fds[at.FD].GetId()]
	return !paired
}

// compareClocks makes sure that none goes back. The twins' have run on since they were read for the early dump.
func (u *Update) compareClocks() error {
	if len(u.last.clocks) != 1 || len(u.early.clocks) != 1 {
		return errors.New("it has several time namespaces")
	}
	was, now := only(u.early.clocks), only(u.last.clocks)
	passed := func(from, to *timens.Timespec) time.Duration {
		return time.Duration(to.GetTvSec()-from.GetTvSec())*time.Second + time.Duration(to.GetTvNsec()-from.GetTvNsec())
	}
	u.since = time.Now()
	here := u.since.Sub(u.cfg.Taken)
	if u.ahead = here - passed(was.Monotonic, now.Monotonic); u.ahead < 0 || here < passed(was.Boottime, now.Boottime) {
		return errors.New("the source's clock has run faster")
	}
	return nil
}

func only[K comparable, V any](m map[K]V) (v V) {
	for _, v = range m {
	}
	return v
}

// compareProcesses begins with the sleepers, whose files have the same ids in both dumps.
func (u *Update) compareProcesses() error {
	for _, kept := range []bool{true, false} {
		for _, c := range u.changes {
			if c.kept != kept {
				continue
			}
			if err := u.compareProcess(c); err != nil {
				return fmt.Errorf("%s: %w", c.now.name(), err)
			}
		}
	}
	return nil
}

func (u *Update) compareProcess(c *change) error {
	switch {
	case c.kept && (c.now.state() != alive || slices.ContainsFunc(c.now.threads, func(t thread) bool { return hasEvents(t.core) })):
		return errors.New("it cannot have slept")
	case c.now.state() == zombie:
		return u.compareZombie(c)
	case !c.kept:
		return errors.Join(u.compareMemory(c), u.compareSettings(c), u.compareTables(c))
	}
	err := u.sameFile(u.early, c.now.mm.GetExeFileId(), c.now.mm.GetExeFileId())
	changed := func(id uint32) bool { return u.sameFile(u.early, id, id) != nil }
	if err == nil && (c.was.mm != c.now.mm || slices.ContainsFunc(c.now.namedFiles(), changed)) {
		err = errors.Join(u.compareDirectories(c), u.compareMemory(c))
		if slices.ContainsFunc(c.now.threads, func(t thread) bool { return c.registersAnew(t.id) }) {
			err = errors.New("the memory of a thread has changed under its twin")
		}
	}
	return errors.Join(err, u.compareTables(c))
}

// differ names the first field in which two messages do.
func differ(a, b proto.Message) error {
	if proto.Equal(a, b) {
		return nil
	}
	return fmt.Errorf("%s has changed", difference(a.ProtoReflect(), b.ProtoReflect()))
}

func difference(a, b protoreflect.Message) string {
	name, fields := string(a.Descriptor().Name()), a.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch same := a.Has(f) == b.Has(f) && a.Get(f).Equal(b.Get(f)); {
		case same:
		case f.Message() != nil && !f.IsList() && a.Has(f) && b.Has(f):
			return difference(a.Get(f).Message(), b.Get(f).Message())
		default:
			return name + "." + string(f.Name())
		}
	}
	return name
}

// compareRest takes the images that no other step has.
func (u *Update) compareRest() error {
	names := slices.Concat(slices.Collect(maps.Keys(u.early.rest)), slices.Collect(maps.Keys(u.last.rest)))
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		switch kind, _ := kindOf(name); {
		case name == pipeImage, name == fifoImage, name == socketImage, name == lockImage, kind == "ghost-file":
		case !bytes.Equal(u.early.rest[name], u.last.rest[name]):
			return fmt.Errorf("the image %s has changed", name)
		}
	}
	return nil
}

// Hooks are the caller's steps of an update.
type Hooks struct {
	// Files: they are to get what a restore makes before any process opens it. All twins are still there.
	Files func() error
	// Restored: all processes and descriptors are as a restore leaves them, and the connections are in repair mode.
	Restored func() error
}

// Apply makes the changes. The store is sealed. images has the threads and connections of the dump, as they are to be restored here.
// After an error the twins are of no use.
func (u *Update) Apply(ctx context.Context, images string, hooks Hooks) error {
	defer context.AfterFunc(ctx, func() { u.holder.conn.Close() })()
	u.mu.Lock()
	defer u.mu.Unlock()
	defer u.closeFiles()
	u.spoiled = errors.New("they were updated already")
	give := func(what int32, data string) func() error {
		return func() error { _, err := u.holder.order(what, 0, []byte(data)); return err }
	}
	for _, c := range u.changes {
		c.apart = c.kept && len(c.children) == 0 && c.areas.none() && c.twin.memory.has.Len() == c.now.pages.Len()
	}
	var sleepers errgroup.Group
	defer func() { _ = sleepers.Wait() }() // its error is a step's
	sleepers.Go(u.completeSleepers)
	for _, step := range []func() error{
		give(orderImages, images), u.holdFiles, hooks.Files, u.endAll, u.openMapped, u.growAll, u.checkTree, u.completeSegments, u.changeTables,
		u.takeLocks, sleepers.Wait, u.announce, hooks.Restored, give(orderResume, ""), u.finish, u.setRegisters,
	} {
		if err := step(); err != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
	return ctx.Err()
}

// run has twins make calls.
func (u *Update) run(changes []*change, f func(*change, *inject.Task) error) error {
	if len(changes) == 0 {
		return nil
	}
	return inject.Run(u.guest, func(s *inject.Session) error { return each(s, changes, f) })
}

func each(s *inject.Session, changes []*change, f func(*change, *inject.Task) error) error {
	for _, c := range changes {
		task, err := c.twin.in(s)
		if err == nil {
			err = f(c, task)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.now.name(), err)
		}
	}
	return nil
}

// those lists the changes of living processes for which a condition holds.
func (u *Update) those(match func(*change) bool) (all []*change) {
	for _, c := range u.changes {
		if c.twin != nil && match(c) {
			all = append(all, c)
		}
	}
	return all
}

func inTurn(t *inject.Task, steps []func(*inject.Task) error) error {
	for _, step := range steps {
		if err := step(t); err != nil {
			return err
		}
	}
	return nil
}

// announce has the units read the twins that have changed.
func (u *Update) announce() error {
	for _, c := range u.those(func(c *change) bool {
		return c.fresh() || c.moved || len(c.was.threads)+len(c.now.threads) > 2 && !c.kept || len(c.settings) > 0 || !c.table.none()
	}) {
		u.guest.Changed(c.twin.host())
	}
	return nil
}

// finish gives the twins their last credentials, and their events in the place of those that the update has caused.
func (u *Update) finish() error {
	caused := u.causedSignals()
	return u.run(u.those(func(c *change) bool {
		return len(c.finally) > 0 || c.twin.disturbed || caused[c.pid()] != 0 || !c.kept && slices.ContainsFunc(c.now.threads, func(t thread) bool { return hasEvents(t.core) })
	}), func(c *change, t *inject.Task) error {
		disturbed := c.twin.disturbed
		err := inTurn(t, c.finally)
		if err == nil && disturbed {
			err = u.becomeOriginal(c, t, c.pid(), nil)
		}
		return errors.Join(err, u.takeSignals(c, t, caused[c.pid()]), u.raiseEvents(c, t))
	})
}

// setRegisters comes last: a system call would end a restartable sequence.
func (u *Update) setRegisters() error {
	for _, c := range u.those(func(*change) bool { return true }) {
		for _, thread := range c.now.threads {
			var err error
			host, sleepers := c.twin.hosts[thread.id], u.kept[c.pid()]
			if i := slices.IndexFunc(sleepers, func(s Sleeper) bool { return s.ID == thread.id && s.Args != nil }); i >= 0 {
				_, err = u.holder.order(orderArguments, host, nil, sleepers[i].Args[:]...)
			} else if !c.kept {
				_, err = u.holder.order(orderThread, host, nil, uint64(thread.id))
			}
			if err != nil {
				return fmt.Errorf("registers of %s: %w", c.now.name(), err)
			}
		}
	}
	return nil
}
