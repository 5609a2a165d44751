// Package blocked restarts the system calls that a freeze, a ptrace stop or a restore would end with EINTR.
//
// The kernel restarts most calls by itself. It does not restart epoll_wait, semop, sigtimedwait and socket calls with a timeout
// (signal(7)). It restarts nanosleep, poll and futex through state in the task that CRIU destroys, on the source too. For both groups
// this package sets the registers so that the call is made again, with the time that is left:
//
//	Observe (the threads run) -> freeze or stop them -> Interrupted -> Calls.Thaw, Calls.Restart or Calls.Edits
//
// A call that has transferred a part of its data is completed in the same way: see partial.go.
//
// The time that is left is never underestimated. Where it is unknown, the whole timeout starts again. The call table is that of x86-64.
package blocked

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// position is where a thread is blocked, as /proc/TID/syscall tells it.
type position struct {
	nr     uint64
	args   [6]uint64
	sp, ip uint64
}

// parsePosition returns false for a thread that runs or is not in a system call.
func parsePosition(line string) (p position, ok bool) {
	fields := strings.Fields(line)
	into := []*uint64{&p.nr, &p.args[0], &p.args[1], &p.args[2], &p.args[3], &p.args[4], &p.args[5], &p.sp, &p.ip}
	if len(fields) != len(into) {
		return p, false
	}
	for i, f := range fields {
		var err error
		if *into[i], err = strconv.ParseUint(f, 0, 64); err != nil {
			return p, false
		}
	}
	return p, true
}

// read returns a file of a thread, empty if the thread has exited.
func read(tid int, name string) string {
	text, _ := proc.Read(tid, name)
	return text
}

// Threads lists the threads of processes.
func Threads(pids []int) []int {
	return slices.Concat(quick.Map(pids, func(pid int) []int {
		if p := asleep.Of(pid); p != nil {
			return p.Threads
		}
		return proc.Threads(pid)
	})...)
}

// Stopped tells whether a signal has stopped a thread. Unlike its state, this shows in a frozen cgroup too.
func Stopped(tid int) bool { return strings.HasPrefix(read(tid, "wchan"), "do_signal_stop") }

// Sleepers is what has to be read before threads are disturbed. nil knows nothing.
type Sleepers map[int]sleeper

type sleeper struct {
	position
	original uint64 // the call's number, if the thread is in restart_syscall
	sched    schedule
	whole    bool      // any result of the call is right
	since    time.Time // it has been in the call since then at least; zero: unknown
	cpu      *int      // on which it has last run; nil: unknown
	deadline deadline
	lingers  bool
	known    *known // nil: it may run
}

// Observe looks at running threads.
func Observe(tids []int) Sleepers {
	all := Sleepers{}
	for _, tid := range tids {
		p, ok := parsePosition(read(tid, "syscall"))
		if !ok {
			continue
		}
		s := sleeper{position: p, original: p.nr, lingers: lingers(tid, p)}
		s.noteDeadline(tid)
		r := restOf(tid, p)
		if s.whole = r.goal == 0; !s.whole && !r.peeks && r.code == 0 && !Stopped(tid) {
			makeRoom(tid)
		}
		if p.nr == sysRestart {
			s.original = restarted(read(tid, "wchan"), p.args)
		}
		if t, ok := timeoutOf(s.original, p.args); ok && t.form != asIs {
			s.noteSleep(tid)
		}
		all[tid] = s
	}
	return all
}

// noteSleep finds out since when the thread sleeps.
func (s *sleeper) noteSleep(tid int) {
	s.sched = parseSchedule(read(tid, "sched"))
	stat, err := proc.ReadStat(tid)
	if again, _ := parsePosition(read(tid, "syscall")); err == nil && again == s.position && parseSchedule(read(tid, "sched")) == s.sched { // else it woke meanwhile
		s.cpu, s.since = &stat.CPU, cpuClocks.notBefore(stat.CPU, s.sched.ran)
	}
}

// Calls says, by thread, how to restart interrupted calls.
type Calls map[int]call

type call struct {
	position        // with the number and arguments of the new call
	reported uint64 // the number in the thread's registers
	id       int    // of the thread in its container
	repeats  bool   // it may be made again
	rest     rest
	deadline deadline
	anew     bool // its timeout would start again, however long it has waited

	shortened bool
	known     *known
	mended    func() // see [Calls.Spare]
}

// Interrupted looks at the threads again, now that they are frozen or stopped. v1Freezer tells what has stopped them.
func (before Sleepers) Interrupted(tids []int, v1Freezer bool) Calls {
	return before.Visit(tids, v1Freezer, func(int, string) {})
}

// Visit is Interrupted that also shows each thread's /proc/TID/syscall to see, which is called concurrently.
func (before Sleepers) Visit(tids []int, v1Freezer bool, see func(tid int, line string)) Calls {
	found := quick.Map(tids, func(tid int) *call {
		if s := before[tid]; s.known != nil && s.known.process.Still() {
			return s.slept(tid)
		}
		line := read(tid, "syscall")
		see(tid, line)
		return before.interrupted(tid, line, v1Freezer)
	})
	calls := Calls{}
	for i, c := range found {
		if c != nil {
			calls[tids[i]] = *c
		}
	}
	return calls
}

// interrupted returns nil for a thread that needs no help.
func (before Sleepers) interrupted(tid int, line string, v1Freezer bool) *call {
	p, ok := parsePosition(line)
	if !ok {
		return nil
	}
	c, s := call{position: p, reported: p.nr}, before[tid]
	if s.position == p {
		c.nr = s.original
	}
	if s.position != p || !s.whole {
		c.rest = restOf(tid, p)
	}
	t, ok := timeoutOf(c.nr, c.args)
	if c.repeats = ok || failsToRestart(tid, c.nr); !c.repeats && c.rest.goal == 0 {
		return nil
	}
	status := read(tid, "status")
	if signalled(status) { // then EINTR is right
		return nil
	}
	if ids := proc.IDs(status); len(ids) > 0 {
		c.id = ids[len(ids)-1]
	}
	// Stopping a thread wakes it once, unless the v1 freezer takes it asleep. After one more switch it may be in another call.
	wakes := uint64(1)
	if v1Freezer && t.freezable {
		wakes = 0
	}
	var slept time.Duration
	if t.form != remainder && s.position == p && !s.since.IsZero() && parseSchedule(read(tid, "sched")).switches-s.sched.switches <= wakes {
		slept, c.deadline = time.Since(s.since), s.deadline
	}
	c.shorten(tid, t, slept, wakes == 0)
	c.anew = c.anew || t.form != asIs && s.position == p && s.sched == schedule{}
	return &c
}

// Recurring is for a freeze that comes again and again, and has no CRIU: a timeout that started again each time would never end. Such calls are
// left to the kernel, which continues sleeps, poll and futexes, and ends the others with EINTR.
func (calls Calls) Recurring() {
	maps.DeleteFunc(calls, func(_ int, c call) bool { return c.anew })
}

// signalled tells whether a signal handler is about to run.
func signalled(status string) bool {
	mask := func(name string) uint64 { return proc.Mask(status, name) }
	return (mask("SigPnd")|mask("ShdPnd"))&^mask("SigBlk")&mask("SigCgt") != 0
}
