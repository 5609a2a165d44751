package blocked

import (
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/ptrace"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// SO_RCVTIMEO and SO_SNDTIMEO start again with each call, and are no argument that could be shortened. So after a thaw the agent itself ends such
// a call when its time is over. An agent that ends meanwhile leaves it to the kernel, which is only later.

// deadline is when a call on a socket times out, and with which error. The zero value is none.
type deadline struct {
	at    time.Time
	errno unix.Errno
}

// socketTimeout returns that of a call for which [ofSocket] holds; 0 if it has none.
func socketTimeout(tid int, p position) (limit time.Duration, errno unix.Errno) {
	d, option, errno := descriptor{tid, int(int32(p.args[0]))}, unix.SO_RCVTIMEO, unix.EAGAIN
	kind, _ := d.kind()
	switch p.nr {
	case unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_SENDTO, unix.SYS_SENDMSG, unix.SYS_SENDMMSG, unix.SYS_SENDFILE, unix.SYS_CONNECT:
		option = unix.SO_SNDTIMEO
	case unix.SYS_SPLICE:
		if kind != unix.S_IFSOCK {
			d.fd, option = int(int32(p.args[2])), unix.SO_SNDTIMEO
			kind, _ = d.kind()
		}
	}
	if kind != unix.S_IFSOCK {
		return 0, 0
	}
	d.with(func(fd int) {
		if tv, err := unix.GetsockoptTimeval(fd, unix.SOL_SOCKET, option); err == nil && tv.Sec < 1<<31 {
			limit = time.Duration(tv.Nano())
		}
		if family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN); p.nr == unix.SYS_CONNECT && family != unix.AF_UNIX {
			errno = unix.EINPROGRESS
		}
	})
	return limit, errno
}

// expiry is a restarted call that has such a deadline.
type expiry struct {
	position
	deadline
	switches uint64 // of its thread, while that sleeps in it

	over sync.Once
}

// expiries are by thread.
var expiries sync.Map

// noteDeadline is for a thread that is about to be disturbed: from here on, no expiry touches it.
func (s *sleeper) noteDeadline(tid int) {
	if taken, ok := expiries.LoadAndDelete(tid); ok {
		e := taken.(*expiry)
		e.over.Do(func() {})
		if s.sched = parseSchedule(read(tid, "sched")); e.position == s.position && e.switches == s.sched.switches {
			s.since, s.deadline = time.Now(), e.deadline
			return
		}
	}
	if runtime.GOARCH != "amd64" || !ofSocket(s.nr) {
		return
	}
	if limit, errno := socketTimeout(tid, s.position); limit > 0 {
		if s.noteSleep(tid); !s.since.IsZero() {
			s.deadline = deadline{s.since.Add(limit), errno}
		}
	}
}

// arm takes a traced thread that has entered its call again. It returns false until that sleeps, and so has not left the call since.
func (c call) arm(tid int) bool {
	asleep := func() bool { stat, _ := proc.ReadStat(tid); return stat.State == "S" }
	if !asleep() {
		return false
	}
	p, ok := parsePosition(read(tid, "syscall")) // which also waits until it is off its processor
	e := &expiry{position: p, deadline: c.deadline, switches: parseSchedule(read(tid, "sched")).switches}
	if !ok || !asleep() {
		return false
	}
	expiries.Store(tid, e)
	time.AfterFunc(max(time.Until(e.at), negligible), func() { // by then the thaw has let go of it
		e.over.Do(func() { e.end(tid) })
		expiries.CompareAndDelete(tid, e)
	})
	return true
}

// end has the call time out, if the thread still sleeps in it.
func (e *expiry) end(tid int) {
	within := func(wakes uint64) bool {
		p, _ := parsePosition(read(tid, "syscall"))
		return p == e.position && parseSchedule(read(tid, "sched")).switches-e.switches <= wakes
	}
	if !within(0) {
		return
	}
	_ = thread.Do(func() error { // it has ended, or has another tracer
		if err := ptrace.Seize(tid); err != nil {
			return err
		}
		if err := ptrace.AwaitStop(tid, ptrace.StopLimit); err != nil {
			return err
		}
		if calls := Sleepers(nil).Interrupted([]int{tid}, false); !within(1) || !calls.fail(tid, e.errno) {
			calls.Restart(tid)
		}
		return unix.PtraceDetach(tid)
	})
}
