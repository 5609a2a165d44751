package pagestore

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// SetLowMemory notes that the host has no room for both this store and the restored container.
func (s *Store) SetLowMemory() { s.lowMemory.Store(true) }

// LowMemory tells whether the store must be freed while it is restored from. s may be nil.
func (s *Store) LowMemory() bool { return s != nil && s.lowMemory.Load() }

// SharedBytes is what the pages of all segments take.
func (s *Store) SharedBytes() (sum uint64) {
	for _, id := range s.Segments() {
		sum += s.SegmentBytes(id)
	}
	return sum
}

// Reclaimer frees the processes' pages of a sealed store that nobody needs any more. They read as zeros afterwards, so the store cannot be
// restored from again.
type Reclaimer struct {
	s     *Store
	f     *os.File
	freed []bool // by slot
}

// NewReclaimer opens a store for that.
func NewReclaimer(s *Store) (*Reclaimer, error) {
	f, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", s.f.Fd()), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("page store: %w", err)
	}
	return &Reclaimer{s, f, make([]bool, len(s.slots))}, nil
}

// Keep frees every page but those of needed. Equal pages share a slot, which stays while any of them is needed.
func (r *Reclaimer) Keep(needed []memory.Run) error {
	keep := make([]bool, len(r.freed))
	for _, n := range needed {
		for run := range r.s.Runs(n.Space, n.First, n.Pages) {
			for i := range len(run.Data) / pageSize {
				keep[int(run.at/pageSize)+i] = true
			}
		}
	}
	for from := 0; from < len(keep); from++ {
		to := from
		for ; to < len(keep) && !keep[to] && !r.freed[to]; to++ {
			r.freed[to] = true
		}
		if to == from {
			continue
		}
		if err := unix.Fallocate(int(r.f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(from)*pageSize, int64(to-from)*pageSize); err != nil {
			return fmt.Errorf("free pages of the page store: %w", err)
		}
		from = to
	}
	return nil
}
