//go:build amd64

package kernel

import (
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestComponents(t *testing.T) {
	const getPermission, locked = 0x1022, 1 << 63 // ARCH_GET_XCOMP_PERM
	var want uint64
	if _, _, errno := unix.Syscall(unix.SYS_ARCH_PRCTL, getPermission, uintptr(unsafe.Pointer(&want)), 0); errno != 0 {
		t.Fatal(errno)
	}
	const supervisor = 1<<8 | 0x7f<<10 | locked // the call leaves them out
	if got, known := ownTasks(t).Components(os.Getpid()); known != (want != 0) || got&^supervisor != want {
		t.Errorf("got %#x, %v; want %#x", got, known, want)
	}
}
