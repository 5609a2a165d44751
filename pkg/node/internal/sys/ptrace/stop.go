// Package ptrace stops threads of other processes and has them make system calls. All calls for a tracee must come from one thread, with
// whose end the kernel detaches.
//
//	a running program:      Seize -> AwaitStop -> SuspendSeccomp -> Borrow -> Call ... -> Return -> unix.PtraceDetach
//	one that waits in CRIU: Attach -> Call ... -> Detach
package ptrace

import (
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// ErrBusy says that a thread cannot be stopped just now, or is where it must not be interrupted. Try again.
var ErrBusy = errors.New("the process can't be stopped now")

// StopLimit is how long a thread may sleep in the kernel before it stops. One that waits for a processor has no limit: its call is interrupted
// already, and only its tracer can have it restarted.
const StopLimit = 500 * time.Millisecond

// Seize becomes a thread's tracer and asks it to stop.
func Seize(tid int) error {
	if _, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(tid), 0, unix.PTRACE_O_TRACESYSGOOD, 0, 0); errno != 0 {
		return errno
	}
	return unix.PtraceInterrupt(tid)
}

// SuspendSeccomp lasts until the detach. The thread must have stopped, or its own calls would pass too.
func SuspendSeccomp(tid int) error {
	return unix.PtraceSetOptions(tid, unix.PTRACE_O_TRACESYSGOOD|unix.PTRACE_O_SUSPEND_SECCOMP)
}

// AwaitStop waits for the stop that was asked for. Signals that come first are the thread's own.
func AwaitStop(tid int, limit time.Duration) error {
	for {
		ws, err := stopped(tid, limit)
		if err != nil || ws>>16 == unix.PTRACE_EVENT_STOP {
			return err
		}
		if err := errors.Join(unix.PtraceInterrupt(tid), unix.PtraceCont(tid, int(ws.StopSignal()))); err != nil { // any stop cancels the request
			return err
		}
	}
}

// Two limits that never end: a thread that executes what we have told it must not be let go before it is back where it was.
const (
	polling  = math.MaxInt64 - iota // notices the end of a main thread, which the kernel does not report while we hold its siblings
	blocking                        // leaves the processor to the thread
)

// stopped waits until the thread has stopped.
func stopped(tid int, limit time.Duration) (unix.WaitStatus, error) {
	flags := unix.WALL
	if limit != blocking {
		flags |= unix.WNOHANG
	}
	for begun := time.Now(); ; {
		var ws unix.WaitStatus
		overdue := time.Since(begun) > limit && !proc.Runnable(tid) // before the wait, which then tells of a stop
		got, err := unix.Wait4(tid, &ws, flags, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return ws, err
		case got == tid && ws.Stopped():
			return ws, nil
		case got == tid, limit == polling && time.Since(begun) > StopLimit && exited(tid):
			return ws, unix.ESRCH
		case overdue:
			return ws, ErrBusy // it sleeps in the kernel
		case time.Since(begun) > StopLimit:
			time.Sleep(time.Millisecond)
		case time.Since(begun) > time.Millisecond:
			time.Sleep(100 * time.Microsecond)
		}
	}
}

func exited(pid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return errors.Is(err, os.ErrNotExist)
}
