package prepared

// #include <stdlib.h>
// int vz_fsopen_tmpfs(int userns);
// int vz_copy_mounts(int userns, int proc);
// int vz_mount(int userns, const char *source, const char *target, const char *type, unsigned long flags, const char *options);
import "C"

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Each function here makes something that belongs to a user namespace; nil: to the host's.

// fsopen begins a tmpfs.
func fsopen(user *os.File) (int, error) {
	if user == nil {
		return unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	}
	return result(C.vz_fsopen_tmpfs(C.int(user.Fd())))
}

// copyMounts returns a copy of this thread's mount namespace. proc is the host's /proc.
func copyMounts(user, proc *os.File) (*os.File, error) {
	fd, err := result(C.vz_copy_mounts(C.int(user.Fd()), C.int(proc.Fd())))
	if err != nil {
		return nil, os.NewSyscallError("unshare", err)
	}
	return os.NewFile(uintptr(fd), "mount namespace"), nil
}

// mountAs mounts a new file system in this thread's namespaces, as the root of the user namespace.
func mountAs(user *os.File, source, target, kind string, flags uint32, options string) error {
	var s []*C.char
	for _, text := range []string{source, target, kind, options} {
		c := C.CString(text)
		defer C.free(unsafe.Pointer(c))
		s = append(s, c)
	}
	_, err := result(C.vz_mount(C.int(user.Fd()), s[0], s[1], s[2], C.ulong(flags), s[3]))
	return os.NewSyscallError("mount", err)
}

func result(n C.int) (int, error) {
	if n < 0 {
		return -1, unix.Errno(-n)
	}
	return int(n), nil
}
