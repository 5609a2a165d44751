package carry

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// GetOption reads a socket option of any type into buf, which may also hold its arguments.
func GetOption(fd, level, name int, buf []byte) ([]byte, error) {
	size := uint32(len(buf))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name),
		uintptr(unsafe.Pointer(unsafe.SliceData(buf))), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return nil, errno
	}
	return buf[:min(int(size), len(buf))], nil
}

// SetOption sets a socket option of any type.
func SetOption(fd, level, name int, value []byte) error {
	return unix.SetsockoptString(fd, level, name, string(value))
}
