package cgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const probeName = "vzcluster-health"

// Probe is the cgroup of a health check, below the container's. It finds what the check has started, also after an agent's death.
type Probe struct{ controller, dir, memory string }

// ProbeOf returns that of the container with these cgroups, by controller.
func ProbeOf(dirs map[string]string) (p Probe, err error) {
	if !cgroups.IsCgroup2UnifiedMode() {
		p.controller = "pids"
	}
	if dirs[p.controller] == "" {
		return p, errors.New("the container has no cgroup that counts processes")
	}
	p.dir, p.memory = filepath.Join(dirs[p.controller], probeName), cmp.Or(dirs["memory"], dirs[""])
	return p, nil
}

// Entering a container takes about 3 MiB and 8 threads.
const probeBytes, probeTasks = 8 << 20, 16

// Fits tells whether the container's limits leave room for a check. Page cache counts as free.
func (p Probe) Fits() bool {
	left := func(dir, limit, used string, spare, need uint64) bool {
		most := sys.ReadNumber(filepath.Join(dir, limit)) // 0: max
		return most == 0 || most+spare >= sys.ReadNumber(filepath.Join(dir, used))+need
	}
	limit, used, free := "memory.limit_in_bytes", "memory.usage_in_bytes", []string{"total_active_file", "total_inactive_file"}
	if cgroups.IsCgroup2UnifiedMode() {
		limit, used, free = "memory.max", "memory.current", []string{"active_file", "inactive_file", "slab_reclaimable"}
	}
	var cache uint64
	stat, _ := os.ReadFile(filepath.Join(p.memory, "memory.stat")) // then none counts
	for line := range strings.Lines(string(stat)) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); slices.Contains(free, name) {
			cache += sys.Number(value)
		}
	}
	return left(p.memory, limit, used, cache, probeBytes) && left(filepath.Dir(p.dir), "pids.max", "pids.current", 0, probeTasks)
}

// Create makes it, empty, and returns the SubCgroupPaths of a process that is to join it.
func (p Probe) Create() (map[string]string, error) {
	if err := p.Remove(); err != nil {
		return nil, err
	}
	return map[string]string{p.controller: probeName}, os.Mkdir(p.dir, 0o755)
}

// Remove kills its processes and removes it.
func (p Probe) Remove() error {
	deadline := time.Now().Add(EndLimit)
	for pause := time.Millisecond; ; pause = min(2*pause, 20*time.Millisecond) {
		err := unix.Rmdir(p.dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("end the processes of a health check: %w", err)
		}
		pids, _ := cgroups.GetPids(p.dir) // the next round tells
		for _, pid := range pids {
			if pid > 0 {
				_ = unix.Kill(pid, unix.SIGKILL)
			}
		}
		sys.Sleep(context.Background(), pause)
	}
}
