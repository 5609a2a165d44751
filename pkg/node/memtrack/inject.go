package memtrack

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/ptrace"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// openIn makes a process that is held open a userfaultfd, and returns a duplicate. The process keeps none. Had it a running thread, that could fork,
// and the child would keep one.
func openIn(pid int) (int, error) {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(pidfd)
	if err := ptrace.SuspendSeccomp(pid); err != nil { // the container's filter refuses what we need
		return -1, err
	}
	t, err := ptrace.Borrow(pid)
	if err != nil {
		return -1, err
	}
	fd := -1
	remote, err := t.Call(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|uffd.UserModeOnly)
	if err == nil {
		fd, err = unix.PidfdGetfd(pidfd, int(remote), 0)
		_, cerr := t.Call(unix.SYS_CLOSE, remote)
		err = errors.Join(err, cerr)
	}
	if rerr := t.Return(); rerr != nil {
		err = errors.Join(err, fmt.Errorf("restore registers: %w", rerr))
	}
	if err == nil {
		err = os.NewSyscallError("asynchronous write protection", uffd.FD(fd).Enable(uffd.AsyncWriteProtection))
	}
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("userfaultfd in process %d: %w", pid, err)
	}
	return fd, nil
}

// hold stops all threads of a process while run runs. anew tells that this has started a timeout again.
func hold(pid int, run func() error) (anew bool, err error) {
	err = thread.Do(func() (err error) { // with the thread ends whatever hold it still has on the process
		if blocked.Stopped(pid) {
			return ptrace.ErrBusy
		}
		var held []int
		held, anew, err = stopAll(pid)
		defer func() {
			for _, tid := range held {
				_ = unix.PtraceDetach(tid)
			}
		}()
		if err != nil {
			return err
		}
		return run()
	})
	return anew, err
}

// stopAll stops the threads of a process and returns those that it holds, after an error too. Their system calls will restart.
func stopAll(pid int) (held []int, anew bool, err error) {
	seized := make(chan int, 64)
	defer close(seized)
	go reap(seized)
	deadline, seen := time.Now().Add(ptrace.StopLimit), map[int]bool{}
	for {
		fresh := slices.DeleteFunc(blocked.Threads([]int{pid}), func(tid int) bool { return seen[tid] })
		if len(fresh) == 0 {
			return held, anew, nil
		}
		before, from := blocked.Observe(fresh), len(held)
		if before.Lingering() != 0 || cglimit.Crowded(pid, len(fresh)) {
			return held, anew, ptrace.ErrBusy
		}
		fresh = slices.DeleteFunc(fresh, func(tid int) bool {
			seen[tid] = true
			e := ptrace.Seize(tid)
			if e != nil && (tid == pid || hasMemory(tid)) { // it may have another tracer
				err = fmt.Errorf("seize: %w", e)
			}
			if e == nil {
				seized <- tid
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
			anew = calls.Restart(tid) || anew
		}
		if err != nil {
			return held, anew, err
		}
	}
}

// reap waits for those of the seized threads that exit, until the channel is closed. An exec waits for that, and holds a lock that the next seizure needs.
func reap(seized <-chan int) {
	var all []int
	for {
		select {
		case tid, more := <-seized:
			if !more {
				return
			}
			all = append(all, tid)
		case <-time.After(5 * time.Millisecond):
			for _, tid := range all {
				if !hasMemory(tid) { // of another it would take the stop
					_, _ = unix.Wait4(tid, nil, unix.WALL|unix.WNOHANG, nil)
				}
			}
		}
	}
}

// hasMemory is false for a thread that has exited.
func hasMemory(tid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", tid))
	return err == nil
}
