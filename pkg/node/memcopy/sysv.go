package memcopy

import (
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
)

// detached calls open with the path of each segment of System V in the processes' IPC namespace that nobody has attached: no list of mappings names it, and it
// is there all the same. What can't be looked at comes with the dump.
func detached(pids []int, open func(path string)) error {
	if len(pids) == 0 {
		return nil
	}
	return sysvshm.Inside(pids[0], func() error {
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
