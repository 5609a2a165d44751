package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fscommon"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// MemoryDir is the directory of a container's memory cgroup.
func MemoryDir(m cgroups.Manager) string {
	if dir := m.Path("memory"); dir != "" {
		return dir
	}
	return m.Path("") // v2
}

// ChargedDir is the memory cgroup that a helper joins to allocate for a container. pid is its restored init, or 0: once a guest's
// v2 tree exists, its root takes no process.
func ChargedDir(m cgroups.Manager, pid int) string {
	if pid != 0 && cgroups.IsCgroup2UnifiedMode() {
		if paths, err := cgroups.ParseCgroupFile(fmt.Sprintf("/proc/%d/cgroup", pid)); err == nil {
			return filepath.Join(Mount, paths[""])
		}
	}
	return MemoryDir(m)
}

// MemoryUsed is how many bytes of memory a container has that are on no disk.
func MemoryUsed(m cgroups.Manager) (uint64, error) {
	dir := MemoryDir(m)
	stat, err := os.ReadFile(filepath.Join(dir, "memory.stat"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // nothing of it is here yet
	}
	if err != nil {
		return 0, err
	}
	// v2 counts swap in a file of its own, which is missing where swap is not accounted.
	return ownMemory(string(stat)) + sys.ReadNumber(filepath.Join(dir, "memory.swap.current")), nil
}

// SharedMemoryUsed is how many bytes of shared memory and tmpfs files a container has that are not swapped out.
func SharedMemoryUsed(m cgroups.Manager) (uint64, error) {
	stat, err := os.ReadFile(filepath.Join(MemoryDir(m), "memory.stat"))
	all := parseStat(string(stat))
	return max(all["shmem"], all["total_shmem"]), err
}

func parseStat(stat string) map[string]uint64 {
	all := map[string]uint64{}
	for line := range strings.Lines(stat) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		all[name] = sys.Number(value)
	}
	return all
}

// ownMemory is what a cgroup has that is on no disk, in bytes, by its memory.stat. v1 says so with and without what is below it, v2 only with that.
func ownMemory(stat string) (sum uint64) {
	all := parseStat(stat)
	names := []string{"anon", "shmem"}
	if _, v1 := all["total_rss"]; v1 {
		names = []string{"total_rss", "total_shmem", "total_swap"}
	}
	for _, name := range names {
		sum += all[name]
	}
	return sum
}

// ReclaimTo makes a cgroup fit into a lower memory limit, or refuses the limit. Cgroup v1 does both when the limit is written; v2 would call the OOM killer.
// runc's MemoryCheckBeforeUpdate is no substitute: it counts page cache as used, and refuses even an unchanged limit once the cache has filled it.
func ReclaimTo(cgroup string, limit int64) error {
	if limit <= 0 || !cgroups.IsCgroup2UnifiedMode() {
		return nil
	}
	dir, want := filepath.Join(Mount, cgroup), uint64(limit)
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

// MemoryLimitInForce tells whether a container can have no more memory than its spec allows.
func MemoryLimitInForce(m cgroups.Manager, s cluster.Spec) (bool, error) {
	for _, l := range memoryLimits(m, Resources(s)) {
		if has, err := fscommon.GetCgroupParamUint(l.dir, l.file); err != nil || has > uint64(l.value) {
			return false, err
		}
	}
	return true, nil
}

// limit is a file of a cgroup, and the value that a spec gives it.
type limit struct {
	dir, file string
	value     int64
}

// memoryLimits lists those that the kernel refuses to set below the usage, in the order in which they are raised.
func memoryLimits(m cgroups.Manager, res *cgroups.Resources) []limit {
	dir := MemoryDir(m)
	switch {
	case res.Memory <= 0:
		return nil
	case cgroups.IsCgroup2UnifiedMode():
		return []limit{{dir, "memory.max", res.Memory}}
	case res.MemorySwap > 0: // it must never be the lower one
		return []limit{{dir, "memory.memsw.limit_in_bytes", res.MemorySwap}, {dir, "memory.limit_in_bytes", res.Memory}}
	}
	return []limit{{dir, "memory.limit_in_bytes", res.Memory}}
}

// SwapAccounting tells whether this kernel can limit swap.
var SwapAccounting = sync.OnceValue(func() bool {
	if !cgroups.IsCgroup2UnifiedMode() {
		_, err := os.Stat(Mount + "/memory/memory.memsw.limit_in_bytes")
		return err == nil
	}
	// The root cgroup has no limit files, so look at its children.
	if limits, _ := filepath.Glob(Mount + "/*/memory.max"); len(limits) > 0 {
		swap, _ := filepath.Glob(Mount + "/*/memory.swap.max")
		return len(swap) > 0
	}
	_, err := os.Stat("/proc/swaps") // since Linux 6.1, a kernel with swap accounts for it
	return err == nil
})

// CRIU restores inside the container's cgroups, with helper processes, and each process is a copy of CRIU until it has its own memory back:
// 0.7 MiB each at 500 processes. A container that fits its limits could not be restored within them.

// AddHeadroom raises the limits on memory and processes for the restore of n processes with so many threads, which may be more than a
// lowered limit allows. The returned function sets them back, and fails if the memory does not fit.
func (t *Tree) AddHeadroom(c cluster.Container, m cgroups.Manager, n, threads int64) (end func() error, err error) {
	res := Resources(c.Spec)
	pids := limit{cmp.Or(m.Path("pids"), m.Path("")), "pids.max", *res.PidsLimit}
	limits := append([]limit{pids}, memoryLimits(m, res)...)
	for _, l := range limits {
		add := 16<<20 + n*(1<<20+n<<11) // each copy has CRIU's tables of all processes
		if l == pids {
			add = min(threads+n+64, maxPids-l.value)
		}
		if err := cgroups.WriteFile(l.dir, l.file, strconv.FormatInt(l.value+add, 10)); err != nil {
			return nil, fmt.Errorf("make room for the restore: %w", err)
		}
	}
	return func() error {
		err := ReclaimTo(t.TaskPath(c), res.Memory)
		for i := len(limits) - 1; i >= 0 && err == nil; i-- {
			err = cgroups.WriteFile(limits[i].dir, limits[i].file, strconv.FormatInt(limits[i].value, 10))
		}
		if err != nil {
			return fmt.Errorf("the restored container does not fit into its limits: %w", err)
		}
		return nil
	}, nil
}

// maxPids is the most that pids.max takes.
const maxPids = 4 << 20
