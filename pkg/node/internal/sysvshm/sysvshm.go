// Package sysvshm reaches a container's System V shared memory as files.
package sysvshm

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Inside runs f on a thread in the IPC namespace of a process.
func Inside(pid int, f func() error) error {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/ipc", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	return In(ns, f)
}

// In is [Inside] for an open namespace.
func In(ns *os.File, f func() error) error {
	return thread.Do(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}

// ErrAttach says that a segment could not be attached: it may have been removed.
var ErrAttach = errors.New("shmat")

// WithPath calls f with a path to the file behind a segment, which only a mapping leads to. Call it [Inside].
func WithPath(id int, f func(path string) error) error {
	b, err := unix.SysvShmAttach(id, 0, unix.SHM_RDONLY)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrAttach, err)
	}
	first, page := uintptr(unsafe.Pointer(&b[0])), uintptr(os.Getpagesize()) // no segment is empty
	err = f(fmt.Sprintf("/proc/self/map_files/%x-%x", first, first+(uintptr(len(b))+page-1)/page*page))
	return errors.Join(err, os.NewSyscallError("shmdt", unix.SysvShmDetach(b)))
}
