package lazypages

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// In a low-memory restore the store shrinks as the processes grow. That destroys it, so it must not begin while a restarted agent could
// still restore from it. Until then only faults are served.

// reclaimFile exists in the directory of a low-memory restore. It is empty until the store may be destroyed, and is removed if that will never be so.
const reclaimFile = "lazy-pages.reclaim"

// AllowReclaim says that the store of the restore in dir will never be restored from again. It does nothing unless that is a low-memory restore.
func AllowReclaim(dir string) error {
	if err := os.Truncate(filepath.Join(dir, reclaimFile), 1); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkEagerRoom makes sure that there is room for the private pages that CRIU restores itself, such as those that forked processes share:
// in its images, and in the processes. The store is not freed before that.
func checkEagerRoom(planners []*planner) error {
	var need uint64
	for _, p := range planners {
		for _, entry := range p.pages.Entries {
			for _, e := range p.split(entry) {
				if !p.space.Shared && e.Flags == pagemap.Present {
					need += 2 * e.Pages * pageSize
				}
			}
		}
	}
	free, err := meminfo.Free()
	if err == nil && free < need {
		err = fmt.Errorf("the memory that its processes share needs %d MiB more, %d MiB are free: choose another target", need>>20, free>>20)
	}
	return err
}

// reclaimer frees what the filler has put in place.
type reclaimer struct {
	permit int           // descriptor of reclaimFile
	every  uint64        // bytes that are copied between two sweeps
	copied atomic.Uint64 // since the last
	// gate is held for reading while spans are in transit, and for writing while a sweep lists them.
	gate sync.RWMutex

	mu    sync.Mutex
	store *pagestore.Reclaimer // nil: not allowed yet
}

func newReclaimer(permit int, store *pagestore.Store) *reclaimer {
	return &reclaimer{permit: permit, every: max(store.Bytes()/32, 4<<20)}
}

// await waits until it is decided whether the store may be destroyed. r may be nil.
func (r *reclaimer) await(store *pagestore.Store) (err error) {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.store == nil {
		var st unix.Stat_t
		if err := unix.Fstat(r.permit, &st); err != nil {
			return err
		}
		switch {
		case st.Size > 0:
			r.store, err = pagestore.NewReclaimer(store)
			return err
		case st.Nlink == 0:
			return nil
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// enter keeps sweeps out until the returned function is called. r may be nil.
func (r *reclaimer) enter() (leave func()) {
	if r == nil {
		return func() {}
	}
	r.gate.RLock()
	return r.gate.RUnlock
}

// sweep frees what no process misses any more, if enough was copied since the last time. Those who fill call it, so they cannot outrun it.
func (f *filler) sweep() error {
	r := f.reclaim
	if r == nil || r.copied.Load() < r.every {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.store == nil || r.copied.Load() < r.every {
		return nil
	}
	r.copied.Store(0)
	return r.store.Keep(f.missing())
}

// missing lists the pages that any process still lacks. A process that is forked off later lacks no others.
func (f *filler) missing() (runs []memory.Run) {
	f.reclaim.gate.Lock()
	defer f.reclaim.gate.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.spaces {
		s.mu.Lock()
		for _, left := range []spans{s.hot, s.cold} {
			for _, r := range left {
				runs = append(runs, memory.Run{Space: s.image, First: r.image / pageSize, Pages: (r.end - r.start) / pageSize})
			}
		}
		s.mu.Unlock()
	}
	return runs
}
