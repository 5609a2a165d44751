package prepared

// int vz_fsopen_tmpfs(int userns);
import "C"

import (
	"os"

	"golang.org/x/sys/unix"
)

// fsopen begins a tmpfs that belongs to a user namespace; nil: to the host's.
func fsopen(user *os.File) (int, error) {
	if user == nil {
		return unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	}
	fd := int(C.vz_fsopen_tmpfs(C.int(user.Fd())))
	if fd < 0 {
		return -1, unix.Errno(-fd)
	}
	return fd, nil
}
