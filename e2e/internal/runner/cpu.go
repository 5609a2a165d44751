package main

import (
	"encoding/binary"
	"os/exec"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// runCounted runs a command, and returns the CPU time of all its descendants. Its resource usage lacks those that nobody has waited for,
// such as a lab's hosts, so it is used only where the kernel grants no counter.
func runCounted(cmd *exec.Cmd) (cpu time.Duration, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the command inherits the thread's counter, and the thread ends with this goroutine
		attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_SOFTWARE, Config: unix.PERF_COUNT_SW_TASK_CLOCK, Bits: unix.PerfBitInherit}
		attr.Size = uint32(unsafe.Sizeof(attr))
		counter, refused := unix.PerfEventOpen(&attr, 0, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
		if err = cmd.Run(); cmd.ProcessState != nil {
			cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		}
		if refused != nil {
			return
		}
		defer unix.Close(counter)
		var value [8]byte
		if n, _ := unix.Read(counter, value[:]); n == len(value) {
			cpu = time.Duration(binary.NativeEndian.Uint64(value[:]))
		}
	}()
	<-done
	return cpu, err
}
