package memtrack

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/ptrace"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// openIn makes a process open a userfaultfd and returns a duplicate. The process keeps none.
func openIn(pid int) (int, error) {
	fd := -1
	err := inject(pid, func(t *ptrace.Tracee) error {
		pidfd, err := unix.PidfdOpen(pid, 0)
		if err != nil {
			return err
		}
		defer unix.Close(pidfd)
		remote, err := t.Call(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|uffd.UserModeOnly)
		if err != nil {
			return err
		}
		fd, err = unix.PidfdGetfd(pidfd, int(remote), 0)
		_, cerr := t.Call(unix.SYS_CLOSE, remote)
		return errors.Join(err, cerr)
	})
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("userfaultfd in process %d: %w", pid, err)
	}
	return fd, nil
}

// inject stops a process and lends its main thread to run. All threads are stopped: another one could fork, and its child would keep
// the descriptor that run opens.
func inject(pid int, run func(*ptrace.Tracee) error) error {
	return thread.Do(func() error { // with the thread ends whatever hold it still has on the process
		if blocked.Stopped(pid) {
			return ptrace.ErrBusy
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
		t, err := ptrace.Borrow(pid)
		if err != nil {
			return err
		}
		err = run(t)
		if rerr := t.Return(); rerr != nil {
			err = errors.Join(err, fmt.Errorf("restore registers: %w", rerr))
		}
		return err
	})
}

// stopAll stops the threads of a process and returns those that it holds, after an error too. Their system calls will restart.
func stopAll(pid int) (held []int, err error) {
	deadline, seen := time.Now().Add(ptrace.StopLimit), map[int]bool{}
	for {
		fresh := slices.DeleteFunc(blocked.Threads([]int{pid}), func(tid int) bool { return seen[tid] })
		if len(fresh) == 0 {
			return held, nil
		}
		before, from := blocked.Observe(fresh), len(held)
		fresh = slices.DeleteFunc(fresh, func(tid int) bool {
			seen[tid] = true
			e := ptrace.Seize(tid, unix.PTRACE_O_SUSPEND_SECCOMP) // the container's filter refuses what we need
			if e != nil && tid == pid {
				err = fmt.Errorf("seize: %w", e)
			}
			return e != nil // it has exited
		})
		for _, tid := range fresh {
			if e := ptrace.AwaitStop(tid, time.Until(deadline)); e == nil {
				held = append(held, tid)
			} else if tid == pid || errors.Is(e, ptrace.ErrBusy) {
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
