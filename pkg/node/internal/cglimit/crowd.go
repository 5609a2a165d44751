package cglimit

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/cgroups"
)

const (
	Mount       = "/sys/fs/cgroup"
	MinCPUQuota = 1000 // microseconds; the kernel takes no less
)

// The CPU time that a thread needs in each period, in microseconds.
const (
	wakeCost = 20  // to get on when all wake together
	turnCost = 200 // for all that compute to have had a turn within a few seconds
)

// Crowded tells whether so many threads of a process are too many for its CPU quota to be stopped while the container runs. They could use up the quota
// in waking and being throttled again. With thousands, hardly any thread in the cgroup gets further for minutes.
func Crowded(pid, threads int) bool { return lacks(pid, int64(threads)*wakeCost) }

// Starved tells whether a process that wakes may wait long for its turn, if so many threads that compute share its CPU quota.
func Starved(pid, computing int) bool { return lacks(pid, int64(computing)*turnCost) }

func lacks(pid int, need int64) bool {
	if need <= MinCPUQuota {
		return false
	}
	of, _ := cgroups.ParseCgroupFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // it has ended
	if cgroups.IsCgroup2UnifiedMode() {
		return hasQuotaBelow(Mount, of[""], "cpu.max", need)
	}
	return hasQuotaBelow(filepath.Join(Mount, "cpu"), of["cpu"], "cpu.cfs_quota_us", need)
}

// hasQuotaBelow looks at a cgroup and its ancestors.
func hasQuotaBelow(mount, path, file string, need int64) bool {
	for path = filepath.Join("/", path); ; path = filepath.Dir(path) {
		text, _ := os.ReadFile(filepath.Join(mount, path, file)) // it lacks the controller
		var quota int64
		if _, err := fmt.Sscan(string(text), &quota); err == nil && quota > 0 && quota < need {
			return true
		}
		if path == "/" {
			return false
		}
	}
}
