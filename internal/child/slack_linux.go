package child

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the timers of a job's process may fire. With the kernel's default, Go's monitor thread wakes every 70 µs while the work
// makes system calls, which takes a sixth of the CPU time for a small archive.
const timerSlack = 2 * time.Millisecond

// withSlack gives timerSlack to the process that start makes, and so to all of its threads.
func withSlack(start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if own, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0) == nil {
		defer func() { _ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(own), 0, 0, 0) }()
	}
	return start()
}
