package kernel

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func ownTasks(t *testing.T) Tasks {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	var ns unix.Stat_t
	check(t, unix.Stat("/proc/self/ns/pid", &ns))
	tasks, err := TasksIn(uint32(ns.Ino))
	check(t, err)
	return tasks
}

func TestPipe(t *testing.T) {
	tasks, page := ownTasks(t), os.Getpagesize()
	var ends [2]int
	var st unix.Stat_t
	check(t, unix.Pipe2(ends[:], unix.O_NONBLOCK))
	defer unix.Close(ends[0])
	defer unix.Close(ends[1])
	check(t, unix.Fstat(ends[0], &st))
	_, err := unix.FcntlInt(uintptr(ends[0]), unix.F_SETPIPE_SZ, 64*page)
	check(t, err)
	held := 0
	for _, pages := range []int{0, 64, -60, 30, -34} { // the ring wraps
		move := unix.Write
		end := ends[1]
		if pages < 0 {
			move, end = unix.Read, ends[0]
		}
		_, err := move(end, make([]byte, max(pages, -pages)*page))
		check(t, err)
		held += pages * page
		if size, got := tasks.Pipe(os.Getpid(), ends[0], st.Ino); size != 64*page || got != held {
			t.Errorf("%d of %d bytes, want %d", got, size, held)
		}
	}
	_, err = unix.Write(ends[1], []byte{1})
	check(t, err)
	for _, tc := range []struct {
		pid, fd int
		inode   uint64
		want    int
	}{{os.Getpid(), ends[0], st.Ino, page}, {os.Getpid(), ends[0], st.Ino + 1, 0}, {os.Getpid(), 1 << 20, st.Ino, 0}, {-1, ends[0], st.Ino, 0}} {
		if _, got := tasks.Pipe(tc.pid, tc.fd, tc.inode); got != tc.want {
			t.Errorf("%+v: %d", tc, got)
		}
	}
}

func TestFilterLengths(t *testing.T) {
	ownTasks(t)
	runtime.LockOSThread() // the thread ends with the test
	check(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	own := func(n int) (longest int) {
		code := slices.Repeat([]unix.SockFilter{{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW}}, n)
		check(t, unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&unix.SockFprog{Len: uint16(n), Filter: &code[0]})), 0, 0))
		tasks := ownTasks(t)
		tasks.at = map[int]address{1: tasks.at[unix.Gettid()], 2: tasks.at[os.Getpid()]}
		check(t, tasks.FilterLengths(func(threads []int, _ bool) error { longest = slices.Max(threads); return nil }))
		return longest
	}
	before := own(1) // it may be the oldest
	own(4096)
	if got := own(7); got != before+4103 {
		t.Errorf("%d instructions after %d", got, before)
	}
}

func TestEndedTaskIsNotCounted(t *testing.T) {
	ownTasks(t)
	runtime.LockOSThread()
	check(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	code := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW}
	check(t, unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&unix.SockFprog{Len: 1, Filter: &code})), 0, 0))
	ended := exec.Command("sleep", "60")
	check(t, ended.Start())
	tasks := ownTasks(t)
	tasks.at = map[int]address{1: tasks.at[ended.Process.Pid]}
	check(t, ended.Process.Kill())
	_ = ended.Wait()
	check(t, tasks.FilterLengths(func(threads []int, _ bool) error { return fmt.Errorf("still counted: %v", threads) }))
}
