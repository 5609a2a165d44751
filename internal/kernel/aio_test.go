package kernel

import (
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Each CPU counts for itself, so the requests are begun on all, and ended on one.
func TestRequests(t *testing.T) {
	tasks := ownTasks(t)
	runtime.LockOSThread() // it ends with the test
	var cpus unix.CPUSet
	check(t, unix.SchedGetaffinity(0, &cpus))
	call := func(number, a, b uintptr, c unsafe.Pointer) {
		t.Helper()
		if _, _, errno := unix.Syscall6(number, a, b, uintptr(c), 0, 0, 0); errno != 0 {
			t.Fatal(errno)
		}
	}
	expect := func(want int) {
		t.Helper()
		if got, polls := tasks.Requests(os.Getpid()); got != want || polls != (want > 0) {
			t.Errorf("%d requests, polls %v; want %d", got, polls, want)
		}
	}
	expect(0)
	var context uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(cpus.Count()), uintptr(unsafe.Pointer(&context)), 0); errno != 0 {
		t.Fatal(errno)
	}
	expect(0)
	event, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	check(t, err)
	defer unix.Close(event)
	const poll = 5
	request := &[8]uint64{2: uint64(event)<<32 | poll, 3: unix.POLLIN} // struct iocb
	for cpu, begun := 0, 0; begun < cpus.Count(); cpu++ {
		if one := new(unix.CPUSet); cpus.IsSet(cpu) {
			one.Set(cpu)
			check(t, unix.SchedSetaffinity(0, one))
			call(unix.SYS_IO_SUBMIT, context, 1, unsafe.Pointer(&request))
			begun++
			expect(begun)
		}
	}
	call(unix.SYS_IO_DESTROY, context, 0, nil)
	expect(0)
}
