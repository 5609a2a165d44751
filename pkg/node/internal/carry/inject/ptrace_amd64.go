package inject

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

const syscallLength = 2 // of the instruction

// attach stops the task at the exit of a system call, whose instruction the injected calls then use.
func (t *Task) attach() error {
	if _, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(t.Host), 0, unix.PTRACE_O_TRACESYSGOOD, 0, 0); errno != 0 {
		return errno
	}
	for {
		if err := unix.PtraceInterrupt(t.Host); err != nil {
			return err
		}
		if _, err := t.wait(); err != nil {
			return err
		}
		if err := unix.PtraceGetRegs(t.Host, &t.regs); err != nil || int64(t.regs.Orig_rax) >= 0 {
			return err
		}
		if err := unix.PtraceCont(t.Host, 0); err != nil { // it was preempted on its way to sleep
			return err
		}
		_ = unix.Nanosleep(&unix.Timespec{Nsec: 100_000}, nil)
	}
}

func (t *Task) wait() (unix.Signal, error) {
	for {
		var status unix.WaitStatus
		_, err := unix.Wait4(t.Host, &status, unix.WALL, nil)
		if err == unix.EINTR {
			continue
		}
		if err == nil && !status.Stopped() {
			err = errors.New("the process has died")
		}
		return status.StopSignal(), err
	}
}

func (t *Task) syscall(number uintptr, args [6]uintptr) (uintptr, error) {
	r := t.regs
	r.Rip, r.Rax, r.Orig_rax = r.Rip-syscallLength, uint64(number), ^uint64(0)
	for i, reg := range []*uint64{&r.Rdi, &r.Rsi, &r.Rdx, &r.R10, &r.R8, &r.R9} {
		*reg = uint64(args[i])
	}
	if err := unix.PtraceSetRegs(t.Host, &r); err != nil {
		return 0, err
	}
	for range 2 { // entry and exit
		if err := unix.PtraceSyscall(t.Host, 0); err != nil {
			return 0, err
		}
		if signal, err := t.wait(); err != nil {
			return 0, err
		} else if signal != unix.SIGTRAP|0x80 {
			return 0, fmt.Errorf("stopped by signal %d", signal)
		}
	}
	if err := unix.PtraceGetRegs(t.Host, &r); err != nil {
		return 0, err
	}
	if int64(r.Rax) < 0 {
		return 0, unix.Errno(-r.Rax)
	}
	return uintptr(r.Rax), nil
}

// resume detaches, and has the task repeat the call that attach interrupted.
func (t *Task) resume() error {
	const restartSys, restartBlock = 512, 516
	r := t.regs
	if code := -r.Rax; code >= restartSys && code <= restartBlock {
		r.Rip, r.Rax = r.Rip-syscallLength, r.Orig_rax
	}
	r.Orig_rax = ^uint64(0)
	return errors.Join(unix.PtraceSetRegs(t.Host, &r), unix.PtraceDetach(t.Host))
}
