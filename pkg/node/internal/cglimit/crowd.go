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

// wakeCost is the CPU time that a thread needs in each period to get on when all wake together, in microseconds.
const wakeCost = 20

// Crowded tells whether so many threads of a process are too many for its CPU quota to be stopped while the container runs. They could use up the quota
// in waking and being throttled again. With thousands, hardly any thread in the cgroup gets further for minutes.
func Crowded(pid, threads int) bool {
	need := int64(threads) * wakeCost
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
