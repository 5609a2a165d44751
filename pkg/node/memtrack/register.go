package memtrack

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// manyMappings make a stop last some 15 ms.
const manyMappings = 4096

// leastSegment is the size in bytes below which nobody tracks shared memory. A registered mapping does not join its neighbours.
const leastSegment = 1 << 20

// register puts the anonymous mappings of a process under a userfaultfd, and those of shared memory that is no file. fd is the process's userfaultfd so far, or -1.
// The result takes its place, after an error too: it is fd, or fd is closed and it is a new one or -1.
//
// The kernel registers ranges, and splits a mapping that reaches beyond one. An mremap across such a split fails, so the process stands still from the
// listing of its mappings until they are registered. costly tells that this should not be done again: it takes long, or starts a timeout again.
func register(pid, fd int) (_ int, costly bool, err error) {
	var s *scanner
	var all, fresh []mapping
	costly, err = hold(pid, func() (err error) {
		if stat, err := proc.ReadStat(pid); err != nil || sharesVM(pid, stat.Parent) {
			return errors.Join(err, errors.New("its parent may change its mappings"))
		}
		if s, err = newScanner(pid, make([]pageRegion, 64)); err != nil { // only now: an exec makes it useless
			return err
		}
		maps, err := proc.Maps(pid)
		if err != nil {
			return err
		}
		var segments []mapping
		for m := range maps {
			if m.Shared() && isSegment(m.Path) && m.End-m.Start >= leastSegment {
				segments = append(segments, mapping{start: m.Start, end: m.End})
			} else if dumped(m) && m.Inode == "0" { // code too: the parts of a mapping join again only if all are registered
				all = append(all, mapping{start: m.Start, end: m.End})
			}
		}
		fresh = slices.DeleteFunc(slices.Clone(all), func(m mapping) bool { return fd >= 0 && s.protectable(m) })
		if len(fresh) == len(all) { // not even the stack: fd is of an earlier program
			unix.Close(fd)
			if fd, err = openIn(pid); err != nil {
				return err
			}
		}
		for _, m := range slices.Concat(fresh, segments) {
			_ = uffd.FD(fd).Register(m.start, m.end, uffd.WriteProtected) // what the kernel refuses is compared
		}
		return nil
	})
	costly = costly || len(all) > manyMappings
	if s != nil {
		defer s.pagemap.Close()
	}
	for _, f := range fresh {
		if fd < 0 {
			break
		}
		if e := unmark(s, fd, f); e != nil {
			unix.Close(fd)
			return -1, costly, errors.Join(err, fmt.Errorf("remove old write protection: %w", e))
		}
	}
	return fd, costly, err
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
