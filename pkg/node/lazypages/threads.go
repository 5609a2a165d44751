package lazypages

import (
	"fmt"
	"os"
	"slices"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// mremapCalls are the call's numbers for this architecture, for i386 and for x32.
var mremapCalls = []int{unix.SYS_MREMAP, 163, 1<<30 | 25}

// leaving lists the old places of the moves in which threads of a cgroup sleep, if they unmap that place.
func leaving(cgroup string) (places []uint64, err error) {
	pids, err := cgroups.GetAllPids(cgroup)
	if err != nil {
		return nil, fmt.Errorf("list the container's processes: %w", err)
	}
	for _, pid := range pids {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // it may have ended
		for _, thread := range threads {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/syscall", pid, thread.Name()))
			var call int
			var from, oldSize, newSize, flags uint64
			if _, err := fmt.Sscan(string(line), &call, &from, &oldSize, &newSize, &flags); err == nil &&
				slices.Contains(mremapCalls, call) && flags&unix.MREMAP_DONTUNMAP == 0 {
				places = append(places, from)
			}
		}
	}
	return places, nil
}
