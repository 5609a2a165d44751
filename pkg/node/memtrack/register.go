package memtrack

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// register puts the anonymous mappings of a process under a userfaultfd, and m, unless its range is empty. fd is the process's userfaultfd so far, or -1.
// The result takes its place, after an error too: it is fd, or fd is closed and it is a new one or -1.
//
// The kernel registers ranges, and splits a mapping that reaches beyond one. An mremap across such a split fails, so the process stands still from the
// listing of its mappings until they are registered. anew is as for [hold].
func register(m SharedMapping, fd int) (_ int, anew bool, err error) {
	var s *scanner
	var fresh []mapping
	anew, err = hold(m.Pid, func() (err error) {
		if stat, err := proc.ReadStat(m.Pid); err != nil || sharesVM(m.Pid, stat.Parent) {
			return errors.Join(err, errors.New("its parent may change its mappings"))
		}
		if s, err = newScanner(m.Pid, make([]pageRegion, 64)); err != nil { // only now: an exec makes it useless
			return err
		}
		all, err := mappings(m.Pid)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(m mapping) bool { return !m.anonymous })
		fresh = slices.DeleteFunc(slices.Clone(all), func(m mapping) bool { return fd >= 0 && s.protectable(m) })
		if len(fresh) == len(all) { // not even the stack: fd is of an earlier program
			unix.Close(fd)
			if fd, err = openIn(m.Pid); err != nil {
				return err
			}
		}
		for _, f := range fresh {
			_ = uffd.FD(fd).Register(f.start, f.end, uffd.WriteProtected) // what the kernel refuses is compared
		}
		if m.Start == m.End {
			return nil
		}
		if err := m.exists(); err != nil {
			return err
		}
		return uffd.FD(fd).Register(m.Start, m.End, uffd.WriteProtected)
	})
	if s != nil {
		defer s.pagemap.Close()
	}
	for _, f := range fresh {
		if fd < 0 {
			break
		}
		if e := unmark(s, fd, f); e != nil {
			unix.Close(fd)
			return -1, anew, errors.Join(err, fmt.Errorf("remove old write protection: %w", e))
		}
	}
	return fd, anew, err
}

// unmark removes the marks of protected pages from a mapping that was just registered. It takes a while, and the process runs.
//
// The kernel takes a mapping from its userfaultfd when memory that was moved becomes one with it, and leaves the marks: as long as they are there,
// nobody protects these pages again, and nobody would hear of what is written to them.
func unmark(s *scanner, fd int, m mapping) (err error) {
	marked := scanArg{start: m.start, end: m.end, inverted: isWritten, mask: isWritten | isProtectable, anyOf: isPresent | isSwapped, returned: isWritten}
	failed := s.scan(marked, func(r pageRegion) {
		if err == nil {
			err = uffd.FD(fd).Unprotect(r.start, r.end)
		}
	})
	return errors.Join(failed, err)
}
