package blocked

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// form says how a call's timeout is given.
type form int

const (
	asIs         form = iota // none, an absolute time, or an option of a socket
	milliseconds             // in the argument
	timespec                 // the argument points to it
	remainder                // likewise, and the kernel writes what is left to where the next argument points
)

type timeout struct {
	form      form
	arg       int
	freezable bool // the v1 freezer does not wake the thread (Linux 6.1)
}

const (
	sysPoll      = 7 // these three are missing on other architectures
	sysSelect    = 23
	sysEpollWait = 232
	sysRestart   = unix.SYS_RESTART_SYSCALL

	futexWait, futexWaitBitset, futexCommand = 0, 9, 0x7f
)

// timeoutOf returns false for a call that needs no help to restart, or must not be restarted.
func timeoutOf(nr uint64, args [6]uint64) (t timeout, ok bool) {
	if runtime.GOARCH != "amd64" {
		return t, false
	}
	switch nr {
	case sysPoll:
		t = timeout{form: milliseconds, arg: 2}
	case sysEpollWait, unix.SYS_EPOLL_PWAIT:
		t = timeout{form: milliseconds, arg: 3}
	case unix.SYS_EPOLL_PWAIT2, unix.SYS_SEMTIMEDOP:
		t = timeout{form: timespec, arg: 3}
	case unix.SYS_IO_GETEVENTS:
		t = timeout{form: timespec, arg: 4}
	case unix.SYS_RT_SIGTIMEDWAIT:
		t = timeout{timespec, 2, true}
	case unix.SYS_NANOSLEEP:
		t = timeout{remainder, 0, true}
	case unix.SYS_CLOCK_NANOSLEEP:
		if t = (timeout{remainder, 2, true}); args[1]&unix.TIMER_ABSTIME != 0 {
			return t, false
		}
	case unix.SYS_FUTEX:
		op := args[1] & futexCommand
		if t = (timeout{timespec, 3, true}); op != futexWait {
			t.form = asIs
		}
		return t, args[3] != 0 && (op == futexWait || op == futexWaitBitset)
	case unix.SYS_SEMOP:
	default:
		return t, ofSocket(nr)
	}
	switch {
	case t.form == milliseconds && int32(args[t.arg]) < 0, args[t.arg] == 0:
		t.form = asIs
	case t.form == remainder && args[t.arg+1] == 0:
		t.form = timespec
	}
	return t, true
}

// ofSocket tells whether a call needs help only on a socket that has a timeout.
func ofSocket(nr uint64) bool {
	switch nr {
	case unix.SYS_READ, unix.SYS_READV, unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_RECVFROM, unix.SYS_RECVMSG, unix.SYS_RECVMMSG,
		unix.SYS_SENDTO, unix.SYS_SENDMSG, unix.SYS_SENDMMSG, unix.SYS_SENDFILE, unix.SYS_SPLICE, unix.SYS_ACCEPT, unix.SYS_ACCEPT4, unix.SYS_CONNECT:
		return true
	}
	return false
}

// failsToRestart tells whether a thread is in select or ppoll, which the kernel does not restart under the personality STICKY_TIMEOUTS.
func failsToRestart(tid int, nr uint64) bool {
	const stickyTimeouts = 0x4000000
	if runtime.GOARCH != "amd64" || nr != sysSelect && nr != unix.SYS_PSELECT6 && nr != unix.SYS_PPOLL {
		return false
	}
	personality, _ := strconv.ParseUint(strings.TrimSpace(read(tid, "personality")), 16, 32)
	return personality&stickyTimeouts != 0
}

// restarted tells by where a thread sleeps which call its restart_syscall continues.
func restarted(wchan string, args [6]uint64) uint64 {
	const clocks = 16 // a lower first argument is no address
	switch {
	case strings.Contains(wchan, "poll"):
		return sysPoll
	case strings.Contains(wchan, "futex"):
		return unix.SYS_FUTEX
	case !strings.Contains(wchan, "nanosleep") && !strings.Contains(wchan, "syscall"): // wchan skips the functions of a sleep
		return sysRestart
	case args[0] < clocks:
		return unix.SYS_CLOCK_NANOSLEEP
	}
	return unix.SYS_NANOSLEEP
}

const (
	// negligible is a time slept that is not worth changing an argument for.
	negligible = 100 * time.Millisecond
	// redZone is how far below the stack pointer memory is safe from signal handlers. A new timespec goes to its far end.
	redZone = 128
)

// shorten changes the call's timeout argument to what is left of it. asleep: the kernel has not interrupted the call yet.
func (c *call) shorten(tid int, t timeout, slept time.Duration, asleep bool) {
	if t.form == asIs || t.form != remainder && slept < negligible {
		return
	}
	var mem memory
	if c.known == nil || t.form == timespec {
		var err error
		if mem, err = openMemory(tid); err != nil {
			return
		}
		defer mem.Close()
	}
	if c.known == nil && !inWrapper(mem, c.ip) || c.known != nil && !c.known.wrapper {
		c.anew = true
		return
	}
	c.shortened = t.form != remainder || c.args[t.arg] != c.args[t.arg+1]
	switch arg := &c.args[t.arg]; t.form {
	case remainder:
		if asleep { // the kernel writes it when CRIU attaches, maybe after the last look at memory: have the page dirty and valid by then
			if _, err := io.CopyBuffer(io.NewOffsetWriter(mem, int64(c.args[t.arg+1])), io.NewSectionReader(mem, int64(*arg), 16), make([]byte, 16)); err != nil {
				return
			}
		}
		*arg = c.args[t.arg+1]
	case milliseconds:
		*arg = uint64(max(int64(int32(*arg))-slept.Milliseconds(), 0))
	case timespec:
		var ts unix.Timespec
		if binary.Read(io.NewSectionReader(mem, int64(*arg), 16), binary.NativeEndian, &ts) != nil || ts.Sec > math.MaxInt32 {
			return
		}
		// A call that has had its argument replaced is shortened again in place.
		ts = unix.NsecToTimespec(max(ts.Nano()-int64(slept), 0))
		if at := c.sp - redZone; binary.Write(io.NewOffsetWriter(mem, int64(at)), binary.NativeEndian, ts) == nil {
			*arg = at
		}
	}
}

func inWrapper(mem io.ReaderAt, ip uint64) bool {
	var code [32]byte
	n, _ := mem.ReadAt(code[:], int64(ip))
	return isWrapper(code[:n])
}

// isWrapper tells whether the code after a syscall instruction is that of a C library's wrapper: it tests for an error, or returns.
// Such a function has no further use for its argument registers. Inlined calls may, and keep their arguments.
func isWrapper(code []byte) bool {
	const ret = 0xc3
	return bytes.IndexByte(code, ret) >= 0 || bytes.Contains(code, []byte{0xf0, 0xff, 0xff}) // cmp $-4096 or $-4095
}
