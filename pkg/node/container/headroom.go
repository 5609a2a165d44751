package container

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/opencontainers/cgroups"
)

// CRIU restores inside the container's cgroups, with helper processes, and each process is a copy of CRIU until it has its own memory back:
// 0.7 MiB each at 500 processes. A container that fits its limits could not be restored within them.

// addHeadroom raises the limits on memory and processes for the restore of the images in dir. The returned function sets them back, and
// fails if the container does not fit.
func (t *targetMove) addHeadroom(dir string) (end func() error, err error) {
	processes, _ := filepath.Glob(filepath.Join(dir, "mm-*.img")) // the pattern is valid
	n, res := int64(len(processes)), t.cfg.Cgroups.Resources
	type limit struct {
		dir, file  string
		value, add int64
	}
	// Each copy has CRIU's tables of all processes.
	memory, bytes := memoryCgroup(t.manager), 16<<20+n*(1<<20+n<<11)
	limits := []limit{{cmp.Or(t.manager.Path("pids"), t.manager.Path("")), "pids.max", *res.PidsLimit, min(n+64, maxPids-*res.PidsLimit)}}
	switch {
	case res.Memory <= 0:
	case cgroups.IsCgroup2UnifiedMode():
		limits = append(limits, limit{memory, "memory.max", res.Memory, bytes})
	case res.MemorySwap > 0: // it must never be the lower one
		limits = append(limits, limit{memory, "memory.memsw.limit_in_bytes", res.MemorySwap, bytes})
		fallthrough
	default:
		limits = append(limits, limit{memory, "memory.limit_in_bytes", res.Memory, bytes})
	}
	for _, l := range limits {
		if err := cgroups.WriteFile(l.dir, l.file, strconv.FormatInt(l.value+l.add, 10)); err != nil {
			return nil, fmt.Errorf("make room for the restore: %w", err)
		}
	}
	return func() error {
		err := reclaimTo(t.cfg.Cgroups.Path, res.Memory)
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
