// Package procfd lists the descriptors of a running process.
//
// Every read below /proc/PID/fd holds the open file for an instant. If the process closes it just then, the file stays open, with its locks, until
// the reader's system call returns. So each call here is a short one.
package procfd

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// Each calls visit with the open directory /proc/TID/fd, and each name in it.
func Each(tid int, visit func(dir int, name string)) error {
	dir, err := -1, error(unix.EINTR)
	for err == unix.EINTR {
		dir, err = unix.Open("/proc/"+strconv.Itoa(tid)+"/fd", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	var entry [32]byte // holds one
	var names []string
	for {
		n, err := unix.Getdents(dir, entry[:])
		if n <= 0 {
			return err
		}
		if _, _, names = unix.ParseDirent(entry[:n], 1, names[:0]); len(names) > 0 {
			visit(dir, names[0])
		}
	}
}

// Names lists them; none if the process has ended.
func Names(tid int) (names []string) {
	_ = Each(tid, func(_ int, name string) { names = append(names, name) })
	return names
}
