package ptrace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const (
	syscallLength = 2    // of the instruction
	userCS        = 0x33 // of a 64 bit thread
)

// Tracee is a stopped thread that makes system calls for us.
type Tracee struct {
	tid     int
	at      uint64 // a syscall instruction
	limit   time.Duration
	regs    unix.PtraceRegs
	signals uint64 // that it had blocked
}

// Attach stops a thread that sleeps in a system call with all signals blocked, or is about to.
func Attach(tid int) (*Tracee, error) {
	t := &Tracee{tid: tid, limit: blocking}
	for err := Seize(tid); ; err = unix.PtraceInterrupt(tid) {
		if err == nil {
			err = AwaitStop(tid, t.limit)
		}
		if err == nil {
			err = unix.PtraceGetRegs(tid, &t.regs)
		}
		if t.at = t.regs.Rip - syscallLength; err != nil || int64(t.regs.Orig_rax) >= 0 {
			return t, err
		}
		if err := unix.PtraceCont(tid, 0); err != nil { // it was preempted on its way to sleep
			return nil, err
		}
		_ = unix.Nanosleep(&unix.Timespec{Nsec: 100_000}, nil)
	}
}

// Detach has the thread repeat the call that Attach interrupted.
func (t *Tracee) Detach() error {
	const restartSys, restartBlock = 512, 516
	r := t.regs
	if code := -r.Rax; code >= restartSys && code <= restartBlock {
		r.Rip, r.Rax = t.at, r.Orig_rax
	}
	r.Orig_rax = ^uint64(0)
	return errors.Join(unix.PtraceSetRegs(t.tid, &r), unix.PtraceDetach(t.tid))
}

// Borrow prepares a thread that has stopped, wherever that is.
func Borrow(tid int) (_ *Tracee, err error) {
	t := &Tracee{tid: tid, limit: polling}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", tid))
	if err != nil {
		return nil, err
	}
	defer mem.Close()
	if t.at, err = t.syscallInstruction(mem); err != nil { // only now: an exec moves it
		return nil, err
	}
	if err := unix.PtraceGetRegs(tid, &t.regs); err != nil {
		return nil, fmt.Errorf("registers: %w", err)
	}
	if t.regs.Cs != userCS {
		return nil, errors.New("it is not a 64 bit process")
	}
	if critical, err := t.inCriticalSection(mem); err != nil || critical {
		return nil, errors.Join(err, ErrBusy)
	}
	if err = request(t, unix.PTRACE_GETSIGMASK, &t.signals); err == nil {
		err = request(t, unix.PTRACE_SETSIGMASK, new(^uint64(0)))
	}
	return t, os.NewSyscallError("block signals", err)
}

// Return brings a borrowed thread back to where it was. For that it has to stop on its way out of the kernel, where signals are looked at: a
// system call that the first stop has interrupted then goes on, or ends for a signal, as if nothing had happened.
func (t *Tracee) Return() error {
	if err := unix.PtraceInterrupt(t.tid); err != nil {
		return err
	}
	if err := unix.PtraceCont(t.tid, 0); err != nil {
		return err
	}
	if err := AwaitStop(t.tid, t.limit); err != nil {
		return err
	}
	return errors.Join(unix.PtraceSetRegs(t.tid, &t.regs), request(t, unix.PTRACE_SETSIGMASK, &t.signals))
}

// Call makes a system call. It fails if the thread is about to make another: other processes can write to its code.
func (t *Tracee) Call(number uintptr, args ...uintptr) (uintptr, error) {
	r := t.regs
	r.Rip, r.Rax, r.Orig_rax = t.at, uint64(number), ^uint64(0)
	for i, reg := range []*uint64{&r.Rdi, &r.Rsi, &r.Rdx, &r.R10, &r.R8, &r.R9}[:len(args)] {
		*reg = uint64(args[i])
	}
	if err := unix.PtraceSetRegs(t.tid, &r); err != nil {
		return 0, err
	}
	var changed error
	for stops, pass := 0, 0; stops < 2; { // entry and exit
		if err := unix.PtraceSyscall(t.tid, pass); err != nil {
			return 0, err
		}
		ws, err := stopped(t.tid, t.limit)
		if err != nil {
			return 0, err
		}
		switch pass = 0; {
		case ws.StopSignal() == unix.SIGTRAP|0x80:
			if stops++; stops == 1 && !t.enters(&r) {
				changed, r.Orig_rax = errors.New("the injected call was changed"), ^uint64(0) // which skips it
				if err := unix.PtraceSetRegs(t.tid, &r); err != nil {
					return 0, err
				}
			}
		case ws>>16 == unix.PTRACE_EVENT_STOP:
		case ws.StopSignal() == unix.SIGSTOP: // it cannot be blocked; the process stops when it is let go
			pass = int(unix.SIGSTOP)
		default: // a fault, which would repeat for ever
			return 0, fmt.Errorf("the injected call ended with %v", ws.StopSignal())
		}
	}
	if err := errors.Join(changed, unix.PtraceGetRegs(t.tid, &r)); err != nil {
		return 0, err
	}
	if int64(r.Rax) < 0 {
		return 0, unix.Errno(-r.Rax)
	}
	return uintptr(r.Rax), nil
}

// enters tells whether the thread has stopped at the entry of the call that r was set up for.
func (t *Tracee) enters(r *unix.PtraceRegs) bool {
	type entry struct {
		op        uint8
		_         [3]uint8
		arch      uint32
		ip, sp    uint64
		number    uint64
		arguments [6]uint64
	}
	var got entry
	want := entry{
		op: unix.PTRACE_SYSCALL_INFO_ENTRY, arch: unix.AUDIT_ARCH_X86_64, ip: r.Rip + syscallLength, sp: r.Rsp,
		number: r.Rax, arguments: [6]uint64{r.Rdi, r.Rsi, r.Rdx, r.R10, r.R8, r.R9},
	}
	return request(t, unix.PTRACE_GET_SYSCALL_INFO, &got) == nil && got == want
}

// request is one of those that take the size of their data.
func request[T any](t *Tracee, what uintptr, data *T) error {
	if _, _, errno := unix.Syscall6(unix.SYS_PTRACE, what, uintptr(t.tid), unsafe.Sizeof(*data), uintptr(unsafe.Pointer(data)), 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// syscallInstruction finds one in the vdso, which every 64 bit process has.
func (t *Tracee) syscallInstruction(mem *os.File) (uint64, error) {
	maps, err := proc.Maps(t.tid)
	if err != nil {
		return 0, err
	}
	for m := range maps {
		if m.Path != "[vdso]" || m.End-m.Start > 1<<20 {
			continue
		}
		code := make([]byte, m.End-m.Start)
		if _, err := mem.ReadAt(code, int64(m.Start)); err != nil {
			return 0, err
		}
		if i := bytes.Index(code, []byte{0x0f, 0x05}); i >= 0 {
			return m.Start + uint64(i), nil
		}
	}
	return 0, errors.New("no system call instruction in its vdso")
}

// inCriticalSection tells whether the thread is in a restartable sequence: the kernel would no longer know that it has to abort it.
func (t *Tracee) inCriticalSection(mem *os.File) (bool, error) {
	var conf [3]uint64 // its address comes first
	if request(t, unix.PTRACE_GET_RSEQ_CONFIGURATION, &conf) != nil || conf[0] == 0 {
		return false, nil // it has none, or the kernel has none
	}
	var area [16]byte
	_, err := mem.ReadAt(area[:], int64(conf[0]))
	section := binary.LittleEndian.Uint64(area[8:])
	if err != nil || section == 0 {
		return false, err
	}
	var cs [32]byte // version, flags, start_ip, post_commit_offset, abort_ip
	_, err = mem.ReadAt(cs[:], int64(section))
	start, length := binary.LittleEndian.Uint64(cs[8:]), binary.LittleEndian.Uint64(cs[16:])
	return t.regs.Rip-start < length, err
}
