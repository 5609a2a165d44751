package memcopy

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// initOf finds the process whose IPC namespace is the container's. Segments in nested ones come with the dump.
func initOf(pids []int) int {
	if len(pids) == 0 {
		return 0
	}
	return cmp.Or(sys.FindInit(pids), pids[0])
}

func ipcNamespace(pid int) string {
	link, _ := os.Readlink("/proc/" + strconv.Itoa(pid) + "/ns/ipc") // empty if it has ended
	return link
}

// systemV is what is known of a System V segment. Only mappings write to one, and the kernel notes the second in which the last of them came or went, also by
// fork, exit, mremap or mprotect. So while its state stays the same, all writes show in the mappings that were found.
type systemV struct {
	state    sysvshm.Segment
	settled  bool // the next mapping that comes or goes changes state
	mappings []memtrack.SharedMapping
}

// listSystemV returns the segments in a process's IPC namespace, by ID. Read it before the mappings.
func listSystemV(pid int) (all map[int]*systemV, err error) {
	if pid == 0 {
		return nil, nil
	}
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil { // the clock of the segments' times
		return nil, err
	}
	all = map[int]*systemV{}
	return all, sysvshm.Inside(pid, func() error {
		list, err := sysvshm.List()
		for id, s := range list {
			all[id] = &systemV{state: s, settled: max(s.Attached, s.Detached) < now.Sec}
		}
		return err
	})
}

// detached calls open with the path of a segment that nobody has attached: no list of mappings names it, and it is there all the same. before are the
// segments of the previous round. Their files are used again, since attaching changes a segment's state.
func detached(pid int, s sysvshm.Segment, before []segment, open func(path string)) error {
	i := slices.IndexFunc(before, func(g segment) bool {
		return g.systemV != nil && g.systemV.state.ID == s.ID && g.systemV.state.CreatorPid == s.CreatorPid && g.systemV.state.Changed == s.Changed
	})
	if i >= 0 {
		open(ownPath(before[i].file))
		return nil
	}
	err := sysvshm.Inside(pid, func() error {
		return sysvshm.WithPath(s.ID, func(path string) error { open(path); return nil })
	})
	if errors.Is(err, sysvshm.ErrAttach) { // it has gone
		return nil
	}
	return err
}

// mostMapped limits the size of all mappings together, as a multiple of the segment's data. Beyond it, scanning their page tables is no faster than a comparison.
const mostMapped = 16

// protect begins to track writes, and tells whether it could. pages is how many have data.
func (v *systemV) protect(t *memtrack.Tracker, pages uint64) bool {
	whole := wholePages(v.state.Size)
	if !v.settled || len(v.mappings) != v.state.Mappings || uint64(len(v.mappings))*whole > mostMapped*pages {
		return false
	}
	// A part could grow and shrink in place, which leaves no trace.
	return !slices.ContainsFunc(v.mappings, func(m memtrack.SharedMapping) bool {
		return m.End-m.Start != whole*memory.PageSize || t.Protect(m) != nil
	})
}

// unwritten returns those of some pages that nobody has written since protect. The container is frozen, and init is one of its processes.
func (v *systemV) unwritten(t *memtrack.Tracker, init int, pages *memory.Pages) *memory.Pages {
	if now, _ := listSystemV(init); now[v.state.ID] == nil || now[v.state.ID].state != v.state {
		return &memory.Pages{}
	}
	for _, m := range v.mappings {
		unwritten, _ := t.Unwritten(m) // none after an error
		pages = common(pages, memory.PagesOf(runs(unwritten)))
	}
	return pages
}
