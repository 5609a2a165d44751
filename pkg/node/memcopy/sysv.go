package memcopy

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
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
	state   sysvshm.Segment
	settled bool // the next mapping that comes or goes changes state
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

// unchanged tells whether no mapping has come or gone since v was listed. init is one of the container's processes.
func (v *systemV) unchanged(init int) bool {
	now, _ := listSystemV(init) // none after an error
	return now[v.state.ID] != nil && now[v.state.ID].state == v.state
}
