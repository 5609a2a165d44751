package memtrack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

const (
	ptraceGetSigmask = 0x420a
	ptraceSetSigmask = 0x420b
	ptraceGetRseq    = 0x420f
	suspendSeccomp   = 1 << 21 // PTRACE_O_SUSPEND_SECCOMP: the container's filter refuses what we need
	userCS           = 0x33    // of a 64 bit task

	// stopLimit is how long a task may take to stop. It runs on meanwhile.
	stopLimit = 500 * time.Millisecond
)

// errBusy: the process can't be stopped just now, or is where it must not be interrupted. Try again.
var errBusy = errors.New("the process can't be stopped now")

// openIn makes a process open a userfaultfd and returns a duplicate. The process keeps none.
func openIn(pid int) (int, error) {
	fd := -1
	err := inject(pid, func(t *task) error {
		pidfd, err := unix.PidfdOpen(pid, 0)
		if err != nil {
			return err
		}
		defer unix.Close(pidfd)
		remote, err := t.call(unix.SYS_USERFAULTFD, uffdFlags)
		if err != nil {
			return err
		}
		fd, err = unix.PidfdGetfd(pidfd, int(remote), 0)
		_, cerr := t.call(unix.SYS_CLOSE, remote)
		return errors.Join(err, cerr)
	})
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("userfaultfd in process %d: %w", pid, err)
	}
	return fd, nil
}

func ptrace(request int, pid int, addr uintptr, data unsafe.Pointer) error {
	if _, _, errno := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(pid), addr, uintptr(data), 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// inject stops a process and lends its main thread to run. All threads are stopped: another one could fork, and its child would keep
// the descriptor that run opens.
func inject(pid int, run func(*task) error) error {
	return thread.Do(func() error { // with the thread ends whatever hold it still has on the process
		if blocked.Stopped(pid) {
			return errBusy
		}
		held, err := stopAll(pid)
		defer func() {
			for _, tid := range held {
				_ = unix.PtraceDetach(tid)
			}
		}()
		if err != nil {
			return err
		}
		t, err := borrow(pid)
		if err != nil {
			return err
		}
		err = run(t)
		if rerr := t.restore(); rerr != nil {
			err = errors.Join(err, fmt.Errorf("restore registers: %w", rerr))
		}
		return err
	})
}

// stopAll stops the threads of a process and returns those that it holds, after an error too. Their system calls will restart.
func stopAll(pid int) (held []int, err error) {
	deadline, seen := time.Now().Add(stopLimit), map[int]bool{}
	for {
		fresh := slices.DeleteFunc(blocked.Threads([]int{pid}), func(tid int) bool { return seen[tid] })
		if len(fresh) == 0 {
			return held, nil
		}
		before, from := blocked.Observe(fresh), len(held)
		fresh = slices.DeleteFunc(fresh, func(tid int) bool {
			seen[tid] = true
			const options = unix.PTRACE_O_TRACESYSGOOD | suspendSeccomp
			_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(tid), 0, options, 0, 0)
			if errno != 0 && tid == pid {
				err = fmt.Errorf("seize: %w", errno)
			}
			return errno != 0 || unix.PtraceInterrupt(tid) != nil // it has exited
		})
		for _, tid := range fresh {
			if e := untilTrapped(tid, time.Until(deadline)); e == nil {
				held = append(held, tid)
			} else if tid == pid || errors.Is(e, errBusy) {
				err = e
			}
		}
		calls := before.Interrupted(held[from:], false)
		for tid := range calls {
			calls.Restart(tid)
		}
		if err != nil {
			return held, err
		}
	}
}

// borrow prepares a stopped thread to make system calls.
func borrow(pid int) (_ *task, err error) {
	t := &task{pid: pid}
	if t.at, err = syscallInstruction(pid); err != nil { // only now: an exec moves it
		return nil, err
	}
	if err := unix.PtraceGetRegs(pid, &t.regs); err != nil {
		return nil, fmt.Errorf("registers: %w", err)
	}
	if t.regs.Cs != userCS {
		return nil, errors.New("it is not a 64 bit process")
	}
	if critical, err := inCriticalSection(pid, t.regs.Rip); err != nil || critical {
		return nil, errors.Join(err, errBusy)
	}
	if err := t.blockSignals(); err != nil {
		return nil, fmt.Errorf("signals: %w", err)
	}
	return t, nil
}

// task is a stopped task that runs system calls for us.
type task struct {
	pid     int
	at      uint64 // a syscall instruction
	regs    unix.PtraceRegs
	blocked uint64
}

func (t *task) blockSignals() error {
	if err := ptrace(ptraceGetSigmask, t.pid, unsafe.Sizeof(t.blocked), unsafe.Pointer(&t.blocked)); err != nil {
		return err
	}
	all := ^uint64(0)
	return ptrace(ptraceSetSigmask, t.pid, unsafe.Sizeof(all), unsafe.Pointer(&all))
}

func (t *task) call(nr, arg uint64) (uint64, error) {
	r := t.regs
	r.Rax, r.Orig_rax, r.Rdi, r.Rip = nr, ^uint64(0), arg, t.at
	if err := unix.PtraceSetRegs(t.pid, &r); err != nil {
		return 0, err
	}
	for stops, pass := 0, 0; stops < 2; { // enter, exit
		if err := unix.PtraceSyscall(t.pid, pass); err != nil {
			return 0, err
		}
		ws, err := stopped(t.pid, forever)
		if err != nil {
			return 0, err
		}
		switch pass = 0; {
		case ws.StopSignal() == unix.SIGTRAP|0x80:
			stops++
		case ws>>16 == unix.PTRACE_EVENT_STOP:
		case ws.StopSignal() == unix.SIGSTOP: // it cannot be blocked; the process stops when it is let go
			pass = int(unix.SIGSTOP)
		default: // a fault, which would repeat for ever
			return 0, fmt.Errorf("the injected call ended with %v", ws.StopSignal())
		}
	}
	if err := unix.PtraceGetRegs(t.pid, &r); err != nil {
		return 0, err
	}
	if ret := int64(r.Rax); ret < 0 {
		return 0, unix.Errno(-ret)
	}
	return r.Rax, nil
}

// restore brings the task back to where it was. For that it has to stop on its way out of the kernel, where signals are looked at: a system
// call that the first stop has interrupted then goes on, or ends for a signal, as if nothing had happened.
func (t *task) restore() error {
	if err := unix.PtraceInterrupt(t.pid); err != nil {
		return err
	}
	if err := unix.PtraceCont(t.pid, 0); err != nil {
		return err
	}
	if err := untilTrapped(t.pid, forever); err != nil {
		return err
	}
	return errors.Join(unix.PtraceSetRegs(t.pid, &t.regs),
		ptrace(ptraceSetSigmask, t.pid, unsafe.Sizeof(t.blocked), unsafe.Pointer(&t.blocked)))
}

// untilTrapped waits for the stop that PTRACE_INTERRUPT asks for. Signals that come first are the task's own.
func untilTrapped(pid int, limit time.Duration) error {
	const eventStop = 128 // PTRACE_EVENT_STOP
	for {
		ws, err := stopped(pid, limit)
		if err != nil || uint32(ws)>>16 == eventStop {
			return err
		}
		if err := unix.PtraceCont(pid, int(ws.StopSignal())); err != nil {
			return err
		}
	}
}

// forever: a task that executes what we have told it must not be let go before it is back where it was, however long it waits for a processor.
const forever = math.MaxInt64

// stopped waits until the task has stopped.
func stopped(pid int, limit time.Duration) (unix.WaitStatus, error) {
	for begun := time.Now(); ; {
		var ws unix.WaitStatus
		got, err := unix.Wait4(pid, &ws, unix.WALL|unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return ws, err
		case got == pid && ws.Stopped():
			return ws, nil
		case got == pid:
			return ws, unix.ESRCH
		case limit == forever && time.Since(begun) > stopLimit && exited(pid):
			return ws, unix.ESRCH // a main thread's end is not reported while we hold its siblings
		case time.Since(begun) > limit:
			return ws, errBusy // it sleeps in the kernel. With the end of this thread it is let go
		case time.Since(begun) > time.Millisecond:
			time.Sleep(100 * time.Microsecond)
		}
	}
}

func exited(pid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return errors.Is(err, os.ErrNotExist)
}

// syscallInstruction finds one in the vdso, which every 64 bit process has.
func syscallInstruction(pid int) (uint64, error) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(line, "[vdso]\n") {
			continue
		}
		from, rest, _ := strings.Cut(line, "-")
		to, _, _ := strings.Cut(rest, " ")
		start, err1 := strconv.ParseUint(from, 16, 64)
		end, err2 := strconv.ParseUint(to, 16, 64)
		if err := errors.Join(err1, err2); err != nil || end-start > 1<<20 {
			return 0, fmt.Errorf("vdso at %q: %w", line, err)
		}
		code := make([]byte, end-start)
		if err := readMemory(pid, start, code); err != nil {
			return 0, err
		}
		if i := bytes.Index(code, []byte{0x0f, 0x05}); i >= 0 {
			return start + uint64(i), nil
		}
	}
	return 0, errors.New("no system call instruction in its vdso")
}

func readMemory(pid int, at uint64, into []byte) error {
	f, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.ReadAt(into, int64(at))
	return err
}

// inCriticalSection tells whether the task is in a restartable sequence: the kernel would no longer know that it has to abort it.
func inCriticalSection(pid int, ip uint64) (bool, error) {
	var conf struct {
		pointer         uint64
		size, signature uint32
		flags, pad      uint32
	}
	n, _, errno := unix.Syscall6(unix.SYS_PTRACE, ptraceGetRseq, uintptr(pid), unsafe.Sizeof(conf), uintptr(unsafe.Pointer(&conf)), 0, 0)
	if errno != 0 || n == 0 || conf.pointer == 0 {
		return false, nil // it has none, or the kernel has none
	}
	var area [16]byte
	if err := readMemory(pid, conf.pointer, area[:]); err != nil {
		return false, err
	}
	section := binary.LittleEndian.Uint64(area[8:])
	if section == 0 {
		return false, nil
	}
	var cs [32]byte // version, flags, start_ip, post_commit_offset, abort_ip
	if err := readMemory(pid, section, cs[:]); err != nil {
		return false, err
	}
	start, length := binary.LittleEndian.Uint64(cs[8:]), binary.LittleEndian.Uint64(cs[16:])
	return ip-start < length, nil
}
