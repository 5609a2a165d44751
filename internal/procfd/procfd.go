// Package procfd reads the descriptors of a running process.
//
// Every read below /proc/PID/fd holds the open file for an instant. If the process closes it just then, the file stays open, with its locks, until
// the reader's system call returns. So each call here is a short one, and fdinfo, which holds it longest, is avoided.
package procfd

import (
	"fmt"
	"iter"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
)

// Each calls visit with the open directory /proc/TID/fd, and each name in it.
func Each(tid int, visit func(dir int, name string)) error {
	return while(tid, func(dir int, name string) bool { visit(dir, name); return true })
}

// All yields the same; nothing if the process has ended.
func All(tid int) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) { _ = while(tid, yield) }
}

func while(tid int, visit func(dir int, name string) bool) error {
	dir, err := -1, error(unix.EINTR)
	for err == unix.EINTR {
		dir, err = unix.Open("/proc/"+strconv.Itoa(tid)+"/fd", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	var entry [32 + 7]byte // holds one, however it is aligned
	var names []string
	for {
		n, err := unix.Getdents(dir, entry[:])
		if n <= 0 {
			return err
		}
		if _, _, names = unix.ParseDirent(entry[:n], 1, names[:0]); len(names) > 0 && !visit(dir, names[0]) {
			return nil
		}
	}
}

// State fails for a descriptor that is closed. On a kernel without BPF and BTF it knows only the flags, and the rest reads as true.
func State(tid, fd int) (kernel.Descriptor, error) {
	if d, ok := kernel.DescriptorOf(tid, fd); ok {
		return d, nil
	}
	return fromInfo(tid, fd)
}

func fromInfo(tid, fd int) (kernel.Descriptor, error) {
	d := kernel.Descriptor{Signals: true, Flocked: true, Locked: true}
	info, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo/%d", tid, fd))
	if err != nil {
		return d, err
	}
	defer info.Close()
	var head [64]byte
	n, err := info.Read(head[:])
	if err == nil {
		_, err = fmt.Sscanf(string(head[:n]), "pos: %d\nflags: %o", new(int64), &d.Flags)
	}
	d.Flags &^= unix.O_CLOEXEC
	return d, err
}
