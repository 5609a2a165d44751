package memtrack

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// SharedMapping is shared memory in one process, by addresses. What others write to the same memory does not show in it.
type SharedMapping struct {
	Pid        int
	Start, End uint64
}

// isSegment tells by a shared mapping's path whether it is of System V, anonymous, or of a memfd.
func isSegment(path string) bool {
	return strings.HasPrefix(path, "/SYSV") || path == "/dev/zero (deleted)" || strings.HasPrefix(path, "/memfd:")
}

var errUnwatched = errors.New("the process is not watched")

// exists returns an error unless the process has just this mapping, and may write to it.
func (m SharedMapping) exists() error {
	maps, err := proc.Maps(m.Pid)
	for found := range maps {
		if found.Shared() && found.Permissions[1] == 'w' && found.Start == m.Start && found.End == m.End {
			return nil
		}
	}
	return errors.Join(err, errors.New("the mapping has gone, or is read-only"))
}

// Protect write-protects all of a mapping of shared memory that is no file, in a process that [Tracker.Look] has seen. That takes 2 MiB of page tables for each GiB.
func (t *Tracker) Protect(m SharedMapping) error {
	w := t.watched[m.Pid]
	if w == nil || w.fd < 0 {
		return errUnwatched
	}
	if err := m.exists(); err != nil {
		return err
	}
	if _, err := t.matching(fmt.Sprintf("/proc/%d/pagemap", m.Pid), scanArg{flags: scanCheckProtect, start: m.Start, end: m.Start + pageSize}); err != nil { // it is not registered
		if !t.mayStop(w) {
			return errUnwatched
		}
		if err := errors.Join(t.register(w, m.Pid), m.exists()); err != nil {
			return err
		}
	}
	err := uffd.FD(w.fd).Protect(m.Start, m.End)
	if gone := m.exists(); gone != nil { // private memory may have grown into its place, and would pass for unwritten
		w.drop()
		return gone
	}
	if err == nil && readsDirectly(m.Pid) {
		err = errUnwatched
	}
	return err
}

// Unwritten returns the pages that are still as [Tracker.Protect] has left them, numbered from the mapping's start. Asking for the written ones would miss
// those whose page table has been freed since.
func (t *Tracker) Unwritten(m SharedMapping) ([]Run, error) {
	return t.matching(fmt.Sprintf("/proc/%d/pagemap", m.Pid), scanArg{
		flags: scanCheckProtect, start: m.Start, end: m.End, inverted: isWritten, mask: isWritten, anyOf: isPresent | isSwapped, returned: isWritten,
	})
}

// Present returns the pages of one of this process's own mappings that are in its page table, numbered from the mapping's start.
func (t *Tracker) Present(mapping []byte) ([]Run, error) {
	if t.lists {
		return nil, t.unable
	}
	start := uint64(uintptr(unsafe.Pointer(unsafe.SliceData(mapping))))
	return t.matching("/proc/self/pagemap", scanArg{start: start, end: start + uint64(len(mapping)), mask: isPresent, returned: isPresent})
}

func (t *Tracker) matching(pagemap string, a scanArg) (runs []Run, err error) {
	f, err := os.Open(pagemap)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	s := scanner{pagemap: f, vec: t.vec}
	err = s.scan(a, func(r pageRegion) { runs = appendRun(runs, (r.start-a.start)/pageSize, (r.end-r.start)/pageSize) })
	if err != nil {
		return nil, err
	}
	return runs, nil
}
