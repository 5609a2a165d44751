package memtrack

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// inThreads ends with the first of them, and says that it is ready when each has done so.
func inThreads(n int, run func(ready func()) error) error {
	begun, ended := make(chan bool), make(chan error)
	for range n {
		go func() {
			runtime.LockOSThread()
			ended <- run(func() { begun <- true })
		}()
		select {
		case <-begun:
		case err := <-ended:
			return err
		}
	}
	fmt.Println("ready")
	return <-ended
}

func waitForEvents(ready func()) error {
	set, err := unix.EpollCreate1(0)
	if err == nil {
		ready()
		_, err = unix.EpollWait(set, make([]unix.EpollEvent, 1), -1)
	}
	return err
}

// callFiltered repeats a call for as long as its seccomp filter refuses it.
func callFiltered(ready func()) error {
	code := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, {Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_GETPPID, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)}, {Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	filter := &unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(filter))); errno != 0 {
		return errno
	}
	for ready(); ; {
		if _, _, errno := unix.RawSyscall(unix.SYS_GETPPID, 0, 0, 0); errno == 0 {
			return errors.New("a call has passed the filter")
		}
	}
}

func stillLives(t *testing.T, pid int) {
	t.Helper()
	time.Sleep(200 * time.Millisecond)
	if !hasMemory(pid) {
		t.Error("the process has ended")
	}
}

func TestRunningThreadKeepsItsFilter(t *testing.T) {
	pid, _ := start(t, "filtered")
	for range 200 {
		fd, _, _ := register(pid, -1)
		unix.Close(fd)
	}
	stillLives(t, pid)
}

func TestStarvedThreadKeepsItsCall(t *testing.T) {
	pid, _ := start(t, "waiting")
	stat, err := proc.ReadStat(pid)
	var one unix.CPUSet
	one.Set(stat.CPU)
	var busy []*exec.Cmd
	for range 16 {
		cmd := exec.Command("sh", "-c", "while :; do :; done")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		busy, err = append(busy, cmd), errors.Join(err, unix.SchedSetaffinity(cmd.Process.Pid, &one))
	}
	for _, tid := range proc.Threads(pid) {
		err = errors.Join(err, unix.SchedSetaffinity(tid, &one), unix.SchedSetAttr(tid, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0))
	}
	if err != nil {
		t.Fatal(err)
	}
	end := time.Now().Add(1500 * time.Millisecond)
	time.AfterFunc(time.Until(end), func() {
		for _, cmd := range busy {
			_ = cmd.Process.Kill()
		}
	})
	for time.Now().Before(end) {
		if _, err := hold(pid, func() error { return nil }); err != nil {
			t.Error(err)
			break
		}
	}
	time.Sleep(time.Until(end))
	stillLives(t, pid)
}
