package kernel

import (
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestSettings(t *testing.T) {
	if err := ownTasks(t).noHolders; err != nil {
		t.Skip(err)
	}
	r, err := LoadSettingsReader()
	check(t, err)
	runtime.LockOSThread() // it ends with the test, and its setting with it
	check(t, unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGURG), 0, 0, 0))
	thread, _ := ThreadOf(unix.Gettid())
	if s, ok := r.Settings(thread); !ok || s.DeathSignal != uint64(unix.SIGURG) || s.Dumpable != 1 {
		t.Errorf("settings: %+v, %v", s, ok)
	}
	var want Actions
	for i := range want {
		if _, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(i+1), 0, uintptr(unsafe.Pointer(&want[i])), 8, 0, 0); errno != 0 {
			t.Fatal(errno)
		}
	}
	if got, ok := r.Actions(thread); !ok || got != want {
		t.Errorf("actions: %x, %v; want %x", got, ok, want)
	}
}
