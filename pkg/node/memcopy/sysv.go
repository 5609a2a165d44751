package memcopy

import (
	"cmp"
	"errors"
	"os"
	"strconv"
	"strings"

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

// detached calls open with the path of each segment of System V in a process's IPC namespace that nobody has attached: no list of mappings names it, and it
// is there all the same. What can't be looked at comes with the dump.
func detached(pid int, open func(path string)) error {
	if pid == 0 {
		return nil
	}
	return sysvshm.Inside(pid, func() error {
		list, err := os.ReadFile("/proc/sysvipc/shm")
		if err != nil {
			return err
		}
		for _, id := range idle(string(list)) {
			err := sysvshm.WithPath(id, func(path string) error { open(path); return nil })
			if err != nil && !errors.Is(err, sysvshm.ErrAttach) { // else it has gone
				return err
			}
		}
		return nil
	})
}

// idle reads the kernel's list of segments, and returns those without a user.
func idle(list string) (ids []int) {
	for line := range strings.Lines(list) {
		f := strings.Fields(line) // key shmid perms size cpid lpid nattch ...
		if len(f) < 7 || f[6] != "0" {
			continue
		}
		if id, err := strconv.Atoi(f[1]); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
