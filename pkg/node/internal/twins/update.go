package twins

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/pstree"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timens"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Update is what makes the twins equal to a later dump.
type Update struct {
	*Set
	last  *dump
	kept  map[int][]Sleeper
	pairs pairs
	ahead time.Duration // of the twins' clocks, as of since
	since time.Time

	// The steps, in their order.
	remap       []func() error
	connections []uint32 // by their ids in the last dump
	tables      map[int]*table
	contents    []func() error
	events      []func(*inject.Session) error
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
	u := &Update{Set: s, last: last, kept: kept, pairs: newPairs(), tables: map[int]*table{}}
	for _, step := range []func() error{u.compareTrees, last.unfit, u.compareClocks, u.compareProcesses, u.compareFiles, u.compareSegments, u.compareRest, u.askWitnesses} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return u, nil
}

func (u *Update) compareTrees() error {
	before := make(map[uint32]*pstree.PstreeEntry, len(u.early.tree))
	for _, e := range u.early.tree {
		before[e.GetPid()] = e
	}
	for _, now := range u.last.tree {
		pid, was := int(now.GetPid()), before[now.GetPid()]
		switch delete(before, now.GetPid()); {
		case was == nil && u.last.processes[pid] != nil:
			return fmt.Errorf("%s has started", u.last.processes[pid].name())
		case was == nil:
			return fmt.Errorf("process %d has started", pid)
		case !slices.Equal(was.Threads, now.Threads):
			return fmt.Errorf("%s has other threads", u.early.processes[pid].name())
		case was.GetPpid() != now.GetPpid() || was.GetPgid() != now.GetPgid() || was.GetSid() != now.GetSid() ||
			!bytes.Equal(was.ProtoReflect().GetUnknown(), now.ProtoReflect().GetUnknown()):
			return fmt.Errorf("%s has another parent, group or session", u.early.processes[pid].name())
		}
	}
	for pid := range before {
		return fmt.Errorf("%s has ended", u.early.processes[int(pid)].name())
	}
	return nil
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

func (u *Update) compareProcesses() error {
	for _, e := range u.last.tree {
		pid := int(e.GetPid())
		was, now := u.early.processes[pid], u.last.processes[pid]
		var err error
		if now == nil {
			err = u.keep(was)
		} else {
			err = u.compareProcess(was, now)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", was.name(), err)
		}
	}
	return nil
}

// keep is for a sleeper. Its files have the same ids in both dumps.
func (u *Update) keep(p *process) error {
	if p.state() != alive || slices.ContainsFunc(p.threads, func(t thread) bool { return hasEvents(t.core) }) {
		return errors.New("it cannot have slept")
	}
	for _, id := range p.namedFiles() {
		if err := u.sameFile(id, id); err != nil {
			return err
		}
	}
	return u.compareTables(p, p)
}

func (u *Update) compareProcess(was, now *process) error {
	if was.state() != now.state() {
		return errors.New("it has stopped, continued or ended")
	}
	for i, t := range now.threads {
		if err := u.compareThreads(was.threads[i].core, t.core); err != nil {
			return err
		}
	}
	if now.state() == zombie {
		return nil
	}
	a, b := proto.CloneOf(was.fs), proto.CloneOf(now.fs)
	a.CwdId, a.RootId, b.CwdId, b.RootId = nil, nil, nil, nil
	u.planEvents(was, now)
	return errors.Join(
		differ(namespaces(was.ids), namespaces(now.ids)), differ(a, b), u.sameFile(was.fs.GetCwdId(), now.fs.GetCwdId()), u.sameFile(was.fs.GetRootId(), now.fs.GetRootId()),
		u.compareMemory(was, now), u.compareTables(was, now))
}

// namespaces drops the ids that only tell what is shared, which is nothing.
func namespaces(ids *criu_core.TaskKobjIdsEntry) *criu_core.TaskKobjIdsEntry {
	if ids = proto.CloneOf(ids); ids != nil {
		ids.VmId, ids.FilesId, ids.FsId, ids.SighandId = nil, nil, nil, nil
	}
	return ids
}

func (u *Update) compareThreads(was, now *criu_core.CoreEntry) error {
	if a, b := was.GetThreadCore(), now.GetThreadCore(); a != nil && b != nil && !u.sameFilters(a.SeccompFilter, b.SeccompFilter) {
		return errors.New("it has another seccomp filter")
	}
	return differ(lasting(was), lasting(now))
}

// lasting is what an update does not set.
func lasting(core *criu_core.CoreEntry) *criu_core.CoreEntry {
	core = proto.CloneOf(core)
	dropEvents(core)
	core.Ids = namespaces(core.Ids)
	if c := core.ThreadInfo; c != nil {
		c.Gpregs = nil
	}
	if c := core.Tc; c != nil {
		c.BlkSigset, c.Flags, c.CgSet = nil, nil, nil // no restore sets the last two
	}
	if c := core.ThreadCore; c != nil {
		c.BlkSigset, c.SeccompFilter, c.CgSet = nil, nil, nil
		criuimg.TakeNumber(c, fieldRobustFirst)
		criuimg.TakeNumber(c, fieldRobustOffset)
		criuimg.TakeNumber(c, fieldRobustLast)
		if c.RseqEntry != nil {
			c.RseqEntry.RseqCsPointer = nil
		}
	}
	return core
}

func (u *Update) sameFilters(was, now *uint32) bool {
	for range len(u.last.filters) + 1 {
		if was == nil || now == nil || int(*was) >= len(u.early.filters) || int(*now) >= len(u.last.filters) {
			break
		}
		a, b := u.early.filters[*was], u.last.filters[*now]
		if !bytes.Equal(a.Filter, b.Filter) || a.GetFlags() != b.GetFlags() || !bytes.Equal(a.ProtoReflect().GetUnknown(), b.ProtoReflect().GetUnknown()) {
			return false
		}
		was, now = a.Prev, b.Prev
	}
	return was == nil && now == nil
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
		if !slices.Contains(queueImages, name) && !bytes.Equal(u.early.rest[name], u.last.rest[name]) {
			return fmt.Errorf("the image %s has changed", name)
		}
	}
	return nil
}

// Hooks are the caller's steps of an update.
type Hooks struct {
	// Filled: they have no connections yet, and only sleepers may still lack pages.
	Filled func() error
	// Restored: all descriptors are as a restore leaves them, and the connections are in repair mode.
	Restored func() error
}

// Apply makes the changes. The store is sealed. images has the threads and connections of the dump, as they are to be restored here.
// After an error the twins are of no use.
func (u *Update) Apply(ctx context.Context, images string, hooks Hooks) error {
	defer context.AfterFunc(ctx, func() { u.holder.conn.Close() })()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.spoiled = errors.New("they were updated already")
	give := func(what int32, data string) func() error {
		return func() error { _, err := u.holder.order(what, 0, []byte(data)); return err }
	}
	byKind := map[bool][]*twin{}
	for _, t := range u.twins {
		byKind[u.apart(t)] = append(byKind[u.apart(t)], t)
	}
	var sleepers errgroup.Group
	defer func() { _ = sleepers.Wait() }() // its error is a step's
	sleepers.Go(func() error { return u.completeTwins(byKind[true], true) })
	complete := func() error { return u.completeTwins(byKind[false], false) }
	steps := slices.Concat(
		[]func() error{give(orderImages, images)}, u.remap, []func() error{complete, u.completeSegments, hooks.Filled, u.changeTables}, u.contents,
		[]func() error{sleepers.Wait, hooks.Restored, give(orderResume, ""), u.raiseEvents, u.setRegisters})
	for _, step := range steps {
		if err := step(); err != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
	return ctx.Err()
}

// setRegisters comes last: a system call would end a restartable sequence.
func (u *Update) setRegisters() error {
	for pid, t := range u.twins {
		sleepers, kept := u.kept[pid]
		for place, thread := range t.threads {
			var err error
			if i := slices.IndexFunc(sleepers, func(s Sleeper) bool { return s.ID == thread.id && s.Args != nil }); i >= 0 {
				_, err = u.holder.order(orderArguments, t.hosts[place], nil, sleepers[i].Args[:]...)
			} else if !kept {
				_, err = u.holder.order(orderThread, t.hosts[place], nil, uint64(pid), uint64(place), uint64(thread.id))
			}
			if err != nil {
				return fmt.Errorf("registers of %s: %w", t.name(), err)
			}
		}
	}
	return nil
}
