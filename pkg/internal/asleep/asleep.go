// Package asleep tells which processes of this host have not run since they were dumped ahead, and remembers what was read of them. Whoever
// reads each process under the freeze asks here first.
package asleep

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// Suffix is added to the directory of an attempt's images to name that of the sleepers' images on the target.
const Suffix = ".sleepers"

// Process is a sleeper. Its plain fields do not change.
type Process struct {
	Host    int   // its pid on this host
	ID      int   // and in its container
	Threads []int // on this host, the first one first
	Files   []File
	Shares  bool // it has a shared mapping
	// Own and VDSO are the pages that its images name.
	Own, VDSO *memory.Pages
	// Sleeps tells whether it still has not run, and nobody has changed it. See kernel.Portrait for what that covers.
	Sleeps func() bool
	// Childless is only ever true under the freeze.
	Childless atomic.Bool
	// SamePages likewise: no mapping of it has got a page of its own.
	SamePages atomic.Bool

	woken atomic.Bool
	memo  sync.Map
}

// File is a descriptor.
type File struct {
	FD   int
	Link string // when it was dumped
	// Place is the same for those with the same mount and directory entry, whose links change together.
	Place [2]uint64
	// Stateless: it leads to a device such as /dev/null.
	Stateless bool
}

// HasFiles tells whether a descriptor leads to a file with a name and a state.
func (p *Process) HasFiles() bool {
	return slices.ContainsFunc(p.Files, func(f File) bool { return !f.Stateless && strings.HasPrefix(f.Link, "/") })
}

var all sync.Map // by Host

// Add makes p known until [Process.Drop].
func Add(p *Process) { all.Store(p.Host, p) }

// Of returns nil unless the process sleeps.
func Of(pid int) *Process {
	found, _ := all.Load(pid)
	if p, _ := found.(*Process); p.Still() {
		return p
	}
	return nil
}

// Still looks whether it sleeps. Once false, it stays so. p may be nil.
func (p *Process) Still() bool {
	if p.Dropped() {
		return false
	}
	if !p.Sleeps() {
		p.Drop()
	}
	return !p.Dropped()
}

// Drop leaves it to the usual dump.
func (p *Process) Drop() {
	p.woken.Store(true)
	all.CompareAndDelete(p.Host, p)
}

// Dropped does not look. p may be nil.
func (p *Process) Dropped() bool { return p == nil || p.woken.Load() }

// Remember calls load until that has succeeded once while p slept, and each time if p is nil or dropped. load must read nothing that others
// can change unnoticed.
func Remember[T any](p *Process, key any, load func() (T, error)) (T, error) {
	if p.Dropped() {
		return load()
	}
	if v, ok := p.memo.Load(key); ok {
		return v.(T), nil
	}
	v, err := load()
	if err == nil && p.Still() {
		p.memo.Store(key, v)
	}
	return v, err
}

// Forget has the next [Remember] load again.
func (p *Process) Forget(key any) { p.memo.Delete(key) }
