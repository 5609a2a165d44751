package container

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fscommon"
)

// reclaimTo makes a cgroup fit into a lower memory limit, or refuses the limit. Cgroup v1 does both when the limit is written; v2 would call the OOM killer.
// runc's MemoryCheckBeforeUpdate is no substitute: it counts page cache as used, and refuses even an unchanged limit once the cache has filled it.
func reclaimTo(cgroup string, limit int64) error {
	if limit <= 0 || !cgroups.IsCgroup2UnifiedMode() {
		return nil
	}
	dir, want := filepath.Join(cgroupMount, cgroup), uint64(limit)
	if old, err := fscommon.GetCgroupParamUint(dir, "memory.max"); err != nil || want >= old {
		return err
	}
	const (
		attempts = 3
		margin   = 1 << 20 // the kernel charges in batches, and the container keeps running
	)
	for i := 0; ; i++ {
		used, err := fscommon.GetCgroupParamUint(dir, "memory.current")
		if err != nil || used < want {
			return err
		}
		if i == attempts {
			return fmt.Errorf("unable to set memory limit to %d MiB: %d MiB are in use and cannot be reclaimed; free memory in the container, or stop it first",
				want>>20, used>>20)
		}
		// Fails if less was reclaimed, and before Linux 5.19. The next reading decides.
		_ = cgroups.WriteFile(dir, "memory.reclaim", strconv.FormatUint(used-want+margin, 10))
	}
}

// swapAccounting tells whether this kernel can limit swap.
var swapAccounting = sync.OnceValue(func() bool {
	if !cgroups.IsCgroup2UnifiedMode() {
		_, err := os.Stat(cgroupMount + "/memory/memory.memsw.limit_in_bytes")
		return err == nil
	}
	// The root cgroup has no limit files, so look at its children.
	if limits, _ := filepath.Glob(cgroupMount + "/*/memory.max"); len(limits) > 0 {
		swap, _ := filepath.Glob(cgroupMount + "/*/memory.swap.max")
		return len(swap) > 0
	}
	_, err := os.Stat("/proc/swaps") // since Linux 6.1, a kernel with swap accounts for it
	return err == nil
})
