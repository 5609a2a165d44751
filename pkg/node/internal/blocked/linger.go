package blocked

import (
	"slices"

	"golang.org/x/sys/unix"
)

// A close under SO_LINGER waits until the peer has all data. Any stop ends that wait with success, and the descriptor is gone by then, so the call
// cannot be made again. Such a thread must not be disturbed.

func lingers(tid int, p position) bool {
	const sysDup2 = 33 // missing on other architectures
	return slices.Contains([]uint64{unix.SYS_CLOSE, unix.SYS_CLOSE_RANGE, sysDup2, unix.SYS_DUP3}, p.nr) &&
		slices.Contains([]string{"wait_woken", "sk_stream_wait_close"}, read(tid, "wchan"))
}

// Lingers tells whether a running thread is in such a close.
func Lingers(tid int) bool {
	p, ok := parsePosition(read(tid, "syscall"))
	return ok && lingers(tid, p)
}

// Lingering returns a thread that is in such a close, or 0.
func (all Sleepers) Lingering() int {
	for tid, s := range all {
		if s.lingers {
			return tid
		}
	}
	return 0
}
