// Package mappings makes sure that the address spaces of a container can be restored within its memory limit.
package mappings

import (
	"os"
	"strconv"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Unit refuses a container that fits its limit only through copy-on-write sharing which a restore would lose. CRIU shares a page again
// only between a parent and its child, if both run the same program and have a mapping with the same bounds.
type Unit struct {
	used         func(cluster.Container) (uint64, error)
	openPrograms []string
}

// NewUnit returns a unit. used measures a container's anonymous and shared memory, in bytes.
func NewUnit(used func(cluster.Container) (uint64, error)) *Unit { return &Unit{used: used} }

// Name implements [carry.Unit].
func (*Unit) Name() string { return "mappings" }

// Detect implements [carry.Detector].
func (u *Unit) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	spec := g.Container.Spec
	all, err := g.Processes()
	if err != nil || spec.Limits().MemoryBytes == 0 {
		return nil, err
	}
	used, err := u.used(g.Container)
	if err != nil {
		return nil, err
	}
	// The rest is for page tables, the page cache and CRIU. Growth within noise is no reason to refuse a full container.
	limit := spec.Resources.MemoryBytes - spec.Resources.MemoryBytes/16 + spec.SwapBytes
	room := max(limit-min(limit, used), spec.Resources.MemoryBytes/64)
	var total, largest uint64
	byPid := map[string]*carry.Process{}
	for p := range carry.While(g, all) {
		own := proc.Bytes(p.Status, "RssAnon", "VmSwap")
		total, largest, byPid[strconv.Itoa(p.Host)] = total+own, max(largest, own), p
	}
	if total-largest <= room { // it fits even if nothing stays shared
		return nil, nil
	}
	var worst *carry.Process
	var growth, most uint64
	seen := map[uint64]bool{}
	for p := range carry.While(g, all) {
		n := duplicated(p, byPid[proc.Field(p.Status, "PPid")], seen)
		if growth += n; n > most {
			worst, most = p, n
		}
	}
	if growth <= room {
		return nil, nil
	}
	b := worst.Blocker("memory", "shares copy-on-write memory that a restore would duplicate beyond the container's memory limit",
		"retry when it has ended, raise --ram, or "+carry.RestartRemedy)
	b.Transient = true
	return []cluster.Blocker{g.Stable(b)}, nil
}

type bounds struct{ start, end uint64 }

// Bits of an entry in /proc/PID/pagemap.
const (
	present, swapped, ofFile, exclusive = 1 << 63, 1 << 62, 1 << 61, 1 << 56
	frame                               = swapped | (1<<55 - 1)
)

// space reads one address space. One that has gone is empty.
type space struct {
	pagemap  *os.File
	mappings map[bounds]uint64 // bytes of anonymous memory
	program  string
	buf      [4096]uint64
}

func openSpace(p *carry.Process) *space {
	s := &space{mappings: map[bounds]uint64{}}
	if p != nil {
		smaps, _ := proc.Smaps(p.Host)
		for m := range smaps {
			s.mappings[bounds{m.Start, m.End}] = proc.Bytes(m.Details, "Anonymous", "Swap")
		}
		s.pagemap, _ = os.Open(p.Proc("pagemap"))
		s.program, _ = os.Readlink(p.Proc("exe"))
	}
	return s
}

// entries returns those of the pages from an address on, as many as the buffer holds.
func (s *space) entries(at, end uint64) []uint64 {
	e := s.buf[:min(uint64(len(s.buf)), (end-at)/memory.PageSize)]
	clear(e)
	_, _ = s.pagemap.ReadAt(unsafe.Slice((*byte)(unsafe.Pointer(&e[0])), 8*len(e)), int64(at/memory.PageSize*8))
	return e
}

// duplicated counts the bytes of a process that are in seen, and that it would not get from its parent. It adds the others to seen.
func duplicated(p, parent *carry.Process, seen map[uint64]bool) (sum uint64) {
	own, parents := openSpace(p), openSpace(parent)
	defer own.pagemap.Close()
	defer parents.pagemap.Close()
	for m, size := range own.mappings {
		const sparse = 4096 // a reservation with so few pages is not worth reading
		if size <= (m.end-m.start)/sparse {
			continue
		}
		_, inherits := parents.mappings[m]
		inherits = inherits && own.program == parents.program
		for at := m.start; at < m.end; at += uint64(len(own.buf)) * memory.PageSize {
			var theirs []uint64
			if inherits {
				theirs = parents.entries(at, m.end)
			}
			for i, e := range own.entries(at, m.end) {
				switch {
				case e&(present|swapped) == 0, e&(ofFile|exclusive) != 0, e&frame == zeroFrame(), inherits && e&frame == theirs[i]&frame:
				case seen[e&frame]:
					sum += memory.PageSize
				default:
					seen[e&frame] = true
				}
			}
		}
	}
	return sum
}

// zeroFrame is the page that stands in for memory which was read and never written.
var zeroFrame = sync.OnceValue(func() uint64 {
	page, err := unix.Mmap(-1, 0, memory.PageSize, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	if err != nil {
		return 0
	}
	defer func() { _ = unix.Munmap(page) }()
	var s space
	s.pagemap, _ = os.Open("/proc/self/pagemap")
	defer s.pagemap.Close()
	at := uint64(uintptr(unsafe.Pointer(&page[0])))
	return s.entries(at, at+memory.PageSize)[0] & frame
})
