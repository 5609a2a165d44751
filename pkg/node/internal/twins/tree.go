package twins

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/pstree"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A new process comes about as its original did: its parent's twin forks, and the child may execute a program. From then on it is a twin
// like any other, which differs from its image in what the original has done since.

// change is a process of the last dump, and the way of its twin there.
type change struct {
	entry    *pstree.PstreeEntry
	was, now *process // was: the twin after its birth and exec
	twin     *twin    // nil: an old zombie, or not born yet
	kept     bool     // it has slept, and now is of the early dump
	apart    bool     // it needs only the content of pages that it has, which takes no order to CRIU

	parent   *change // nil unless it is born
	born     *process
	children []*change
	execs    bool
	// sid and pgid are those that it has before any call of its own.
	sid, pgid uint32
	moved     bool // in the tree

	areas    areaChanges
	table    table
	raises   []func(*inject.Task) error // of limits
	settings []func(*inject.Task) error
	locks    []func(*inject.Task) error
	finally  []func(*inject.Task) error // what takes rights away, or is lost with a change of credentials
}

func (c *change) pid() int { return int(c.entry.GetPid()) }

// fresh tells whether nothing is left of the address space of an earlier twin.
func (c *change) fresh() bool { return c.parent != nil || c.execs }

// leads tells whether it has to begin a session.
func (c *change) leads() bool { return c.entry.GetSid() != c.sid }

// compareTrees lists the changes, parents first, and the processes that end, children first.
func (u *Update) compareTrees() error {
	before := make(map[uint32]*pstree.PstreeEntry, len(u.early.tree))
	for _, e := range u.early.tree {
		before[e.GetPid()] = e
	}
	for _, e := range u.last.tree {
		c := &change{entry: e, now: u.last.processes[int(e.GetPid())]}
		if c.kept = c.now == nil; c.kept {
			c.now = u.early.processes[c.pid()]
		}
		if c.now == nil {
			return fmt.Errorf("process %d has started, and has no images", c.pid())
		}
		u.changes, u.byPID[c.pid()] = append(u.changes, c), c
		if err := u.place(c, before[e.GetPid()]); err != nil {
			return fmt.Errorf("%s: %w", c.now.name(), err)
		}
	}
	for _, e := range slices.Backward(u.early.tree) {
		if c, was := u.byPID[int(e.GetPid())], u.early.processes[int(e.GetPid())]; c == nil || c.now.state() == zombie && was.state() != zombie {
			u.ends = append(u.ends, e)
		}
	}
	for _, c := range u.changes {
		if err := u.checkPlace(c, before[c.entry.GetPid()]); err != nil {
			return fmt.Errorf("%s: %w", c.now.name(), err)
		}
	}
	return nil
}

// place finds what a process begins as. before is nil for a new one.
func (u *Update) place(c *change, before *pstree.PstreeEntry) error {
	if !bytes.Equal(before.ProtoReflect().GetUnknown(), c.entry.ProtoReflect().GetUnknown()) {
		return errors.New("its place in the tree is of an unknown kind")
	}
	if before == nil {
		c.parent = u.byPID[int(c.entry.GetPpid())]
		if c.parent == nil || c.parent.now.state() != alive || c.now.state() == stopped {
			return errors.New("it is new, and it or its parent has stopped")
		}
		c.parent.children = append(c.parent.children, c)
		c.born = c.parent.forked(c.pid())
		c.was, c.moved = c.born, true
		if c.sid, c.pgid = c.parent.sid, c.parent.pgid; c.parent.leads() && c.entry.GetSid() != c.sid {
			c.sid, c.pgid = c.entry.GetPpid(), c.entry.GetPpid()
		}
	} else {
		c.was, c.sid, c.pgid = u.early.processes[c.pid()], before.GetSid(), before.GetPgid()
		if c.twin = u.twins[c.pid()]; c.twin != nil {
			c.was = c.twin.process
		}
		c.moved = before.GetPpid() != c.entry.GetPpid() || c.leads() || c.pgid != c.entry.GetPgid()
		if c.was.state() != c.now.state() && c.now.state() != zombie {
			return errors.New("it has stopped or continued")
		}
		if c.kept && !slices.Equal(before.Threads, c.entry.Threads) {
			return errors.New("it cannot have slept")
		}
	}
	if c.now.state() == zombie || c.kept {
		return nil
	}
	return u.compareProgram(c)
}

func (u *Update) checkPlace(c *change, before *pstree.PstreeEntry) error {
	group := c.entry.GetPgid()
	leader := u.byPID[int(group)]
	switch parent := u.byPID[int(before.GetPpid())]; {
	case c.now.state() == stopped && slices.ContainsFunc(u.ends, func(e *pstree.PstreeEntry) bool { return e.GetSid() == c.sid }):
		return errors.New("it has stopped, and the end of another process of its session could wake it")
	case !c.moved:
	case c.leads() && c.entry.GetSid() != c.entry.GetPid():
		return errors.New("it is in another session than its parent")
	case group != c.pgid && (leader == nil || leader.entry.GetPgid() != group):
		return errors.New("it has joined a process group that has no leader")
	case before == nil:
	case c.twin == nil && (c.leads() || group != c.pgid):
		return errors.New("it is another zombie")
	case before.GetPpid() == c.entry.GetPpid():
	case parent != nil && parent.now.state() != zombie:
		return errors.New("it has another parent")
	case slices.ContainsFunc(c.was.threads, func(t thread) bool { return t.core.GetThreadCore().GetPdeathSig() != 0 }):
		return errors.New("its parent has ended, which sends it a signal")
	}
	return nil
}

// born is what a new thread or process has of the thread that makes it.
func born(core *criu_core.CoreEntry) *criu_core.CoreEntry {
	const resetOnFork = 0x40000000 // SCHED_RESET_ON_FORK
	core = proto.CloneOf(core)
	own := core.ThreadCore
	core.ThreadInfo.ClearTidAddr, own.FutexRla, own.PdeathSig = new(uint64), new(uint64), nil
	if own.SchedPolicy != nil {
		*own.SchedPolicy &^= resetOnFork
	}
	criuimg.TakeNumbers(own, fieldCPUTimers)
	return core
}

// forked is the child of a twin that has its last memory, and of everything else what it had before.
func (c *change) forked(pid int) *process {
	core := born(c.was.threads[0].core)
	if core.Tc.ChildSubreaper = new(bool); core.Tc.Timers != nil {
		core.Tc.Timers.Posix = nil
	}
	core.ThreadCore.RseqEntry = c.now.threads[0].core.ThreadCore.RseqEntry // see changeMemory
	for field := fieldContinued; field < fieldZombieUIDs; field++ {
		criuimg.TakeNumbers(core.Tc, field)
	}
	p := &process{pid: pid, threads: []thread{{pid, core}}, ids: c.was.ids, fs: c.was.fs, fds: c.was.fds, dump: c.now.dump}
	p.mm, p.pages = proto.CloneOf(c.now.mm), memory.PagesOf(c.now.pages.Runs())
	p.mm.ThpDisabled = c.was.mm.ThpDisabled
	p.mm.Vmas = slices.DeleteFunc(p.mm.Vmas, func(a *area) bool {
		if a.GetMadv()&(1<<unix.MADV_DONTFORK|1<<unix.MADV_WIPEONFORK) != 0 {
			forget(p.pages, a.GetStart(), a.GetEnd())
		}
		a.Flags = new(a.GetFlags() &^ unix.MAP_LOCKED)
		return a.GetMadv()&(1<<unix.MADV_DONTFORK) != 0
	})
	return p
}

// compareZombie has a twin take the name and the owner that a zombie shows. It ends after that.
func (u *Update) compareZombie(c *change) error {
	core := proto.CloneOf(c.now.threads[0].core)
	if c.was.state() == zombie {
		return differ(lasting(c.was.threads[0].core), lasting(core))
	}
	if status := unix.WaitStatus(core.Tc.GetExitCode()); status.CoreDump() || !status.Exited() && !status.Signaled() {
		return errors.New("it has ended with a core dump")
	}
	creds := proto.CloneOf(c.was.threads[0].core.ThreadCore.Creds)
	uids, gids := criuimg.TakeNumbers(core.Tc, fieldZombieUIDs), criuimg.TakeNumbers(core.Tc, fieldZombieGIDs)
	if len(uids) != 4 || len(gids) != 4 {
		return errors.New("it has ended, and its owner is not known")
	}
	for i, ids := range [][2]**uint32{{&creds.Uid, &creds.Gid}, {&creds.Euid, &creds.Egid}, {&creds.Suid, &creds.Sgid}, {&creds.Fsuid, &creds.Fsgid}} {
		*ids[0], *ids[1] = new(uint32(uids[i])), new(uint32(gids[i]))
	}
	c.settings = append(c.settings, func(t *inject.Task) error {
		if err := errors.Join(setName(t, core.Tc.GetComm()), u.setCredentials(t, t.Host, creds, nil), t.Do(unix.SYS_PRCTL, unix.PR_SET_DUMPABLE, 0)); err != nil {
			return err
		}
		if signal := unix.WaitStatus(core.Tc.GetExitCode()).Signal(); signal > 0 && signal != unix.SIGKILL {
			return t.Do(unix.SYS_RT_SIGACTION, int(signal), make([]byte, 32), 0, 8)
		}
		return nil
	})
	return nil
}

// endThread has it exit without a write to its memory.
func (u *Update) endThread(t *twin, id int) error {
	err := u.thread(t, id).do(unix.SYS_SET_TID_ADDRESS, 0)
	if err == nil {
		err = u.thread(t, id).end(id, unix.SYS_EXIT, 0)
	}
	delete(t.hosts, id)
	return err
}

// endProcess leaves a zombie: that of a change, if there is one.
func (u *Update) endProcess(t *twin, c *change) error {
	for _, other := range t.threads[1:] {
		if err := u.endThread(t, other.id); err != nil {
			return err
		}
	}
	var status unix.WaitStatus
	if c != nil {
		status = unix.WaitStatus(c.now.threads[0].core.GetTc().GetExitCode())
		if err := errors.Join(u.lead(c), u.join(c), u.run([]*change{c}, func(c *change, task *inject.Task) error { return c.settings[0](task) })); err != nil {
			return err
		}
		c.twin = nil
	}
	delete(u.twins, t.pid)
	u.guest.Changed(t.host())
	main := u.thread(t, t.pid)
	if err := main.do(unix.SYS_SET_TID_ADDRESS, 0); err != nil {
		return err
	}
	if status.Signaled() {
		return main.end(t.pid, unix.SYS_TKILL, uint64(t.pid), uint64(status.Signal()))
	}
	return main.end(t.pid, unix.SYS_EXIT_GROUP, uint64(status.ExitStatus()))
}

// endAll ends the processes and threads that the last dump lacks, so that their ids are free.
func (u *Update) endAll() error {
	for _, e := range u.ends {
		pid := int(e.GetPid())
		if t := u.twins[pid]; t != nil {
			if err := u.endProcess(t, u.byPID[pid]); err != nil {
				return fmt.Errorf("end %s: %w", t.name(), err)
			}
		}
		if u.byPID[pid] == nil {
			parent := u.twins[int(e.GetPpid())]
			if err := u.thread(parent, parent.pid).do(unix.SYS_WAIT4, uint64(pid), 0, unix.WALL|unix.WNOHANG, 0); err != nil && !errors.Is(err, unix.ECHILD) {
				return err
			}
		}
	}
	for _, c := range u.changes {
		if c.twin == nil || c.kept {
			continue
		}
		for _, t := range c.twin.threads[1:] {
			if c.was.thread(t.id) == nil || c.now.thread(t.id) == nil {
				if err := u.endThread(c.twin, t.id); err != nil {
					return fmt.Errorf("end a thread of %s: %w", c.now.name(), err)
				}
			}
		}
	}
	return nil
}

// grow gives a twin its program and memory, and then makes its session and its children.
func (u *Update) grow(c *change) error {
	if c.now.state() != zombie {
		if err := u.changeMemory(c); err != nil {
			return fmt.Errorf("memory of %s: %w", c.now.name(), err)
		}
	}
	fork := func(before bool) error {
		for _, child := range c.children {
			if (child.sid == c.sid) != before {
				continue
			}
			host, err := u.thread(c.twin, c.pid()).clone(child.pid(), uint64(unix.SIGCHLD))
			if err != nil {
				return fmt.Errorf("fork %s: %w", child.now.name(), err)
			}
			if child.twin, err = u.addTwin(child.born, map[int]int{child.pid(): host}); err != nil {
				return err
			}
			child.twin.syscall = c.twin.syscall
		}
		return nil
	}
	if err := fork(true); err != nil {
		return err
	}
	if err := u.lead(c); err != nil {
		return err
	}
	return fork(false)
}

// lead begins its session.
func (u *Update) lead(c *change) error {
	if main := u.thread(c.twin, c.pid()); c.leads() {
		return main.do(unix.SYS_SETSID)
	}
	return nil
}

// join moves it to its group.
func (u *Update) join(c *change) error {
	if c.leads() || c.entry.GetPgid() == c.pgid {
		return nil
	}
	return u.thread(c.twin, c.pid()).do(unix.SYS_SETPGID, 0, uint64(c.entry.GetPgid()))
}

// growAll leaves the tree as the last dump has it, and all twins but those that are apart with their memory.
func (u *Update) growAll() error {
	for _, c := range u.changes {
		if c.twin != nil && !c.apart {
			if err := u.grow(c); err != nil {
				return err
			}
		}
	}
	for _, leaders := range []bool{true, false} {
		for _, c := range u.changes {
			if c.twin != nil && (c.entry.GetPgid() == c.entry.GetPid()) == leaders {
				if err := u.join(c); err != nil {
					return err
				}
			}
		}
	}
	for _, c := range u.changes {
		var err error
		if c.now.state() != zombie {
			err = u.startThreads(c)
		} else if c.twin != nil {
			c.sid, c.pgid = c.entry.GetSid(), c.entry.GetPgid()
			err = u.endProcess(c.twin, c)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.now.name(), err)
		}
	}
	return nil
}

func (u *Update) startThreads(c *change) (err error) {
	const flags = unix.CLONE_VM | unix.CLONE_FS | unix.CLONE_FILES | unix.CLONE_SIGHAND | unix.CLONE_THREAD | unix.CLONE_SYSVSEM
	for _, t := range c.now.threads {
		if err == nil && c.twin.hosts[t.id] == 0 {
			c.twin.hosts[t.id], err = u.thread(c.twin, c.pid()).clone(t.id, flags)
		}
	}
	return err
}

// checkTree asks the kernel where it has put the processes that were to move, and whether it has kept the new zombies.
func (u *Update) checkTree() error {
	inside := func(status, field string) uint32 {
		ids := strings.Fields("0 " + proc.Field(status, field))
		id, _ := strconv.ParseUint(ids[len(ids)-1], 10, 32)
		return uint32(id)
	}
	for _, c := range u.changes {
		if !c.moved && c.now.state() == c.was.state() {
			continue
		}
		parent := u.twins[int(c.entry.GetPpid())]
		if parent == nil { // init
			continue
		}
		children, _ := proc.Read(parent.host(), fmt.Sprintf("task/%d/children", parent.host())) // it is missed below
		hosts := strings.Fields(children)
		if c.twin != nil {
			hosts = []string{strconv.Itoa(c.twin.host())}
		}
		if !slices.ContainsFunc(hosts, func(host string) bool {
			status, _ := proc.ReadFile("/proc/" + host + "/status")
			return inside(status, "NSpid") == c.entry.GetPid() && proc.Field(status, "PPid") == strconv.Itoa(parent.host()) &&
				inside(status, "NSpgid") == c.entry.GetPgid() && inside(status, "NSsid") == c.entry.GetSid()
		}) {
			return fmt.Errorf("%s has not got its parent, group or session", c.now.name())
		}
	}
	return nil
}

// bereaved lists the twins that an update sends SIGCHLD.
func (u *Update) bereaved() []int {
	parents := map[int]bool{}
	for _, e := range u.ends {
		parents[int(e.GetPpid())] = true
	}
	for _, c := range u.changes {
		if c.moved && c.now.state() == zombie {
			parents[int(c.entry.GetPpid())] = true
		}
	}
	return slices.Sorted(maps.Keys(parents))
}
