package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mappings"
)

// MemoryUsed implements [migrate.SourceEngine] and [migrate.TargetEngine].
func (r *Runtime) MemoryUsed(a migrate.Attempt) (uint64, error) {
	m, _, err := r.newCgroups(a.Container)
	if err != nil {
		return 0, err
	}
	dir := memoryCgroup(m)
	stat, err := os.ReadFile(filepath.Join(dir, "memory.stat"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // nothing of it is here yet
	}
	if err != nil {
		return 0, fmt.Errorf("memory of %s: %w", a.Container.CTID, err)
	}
	// v2 counts swap in a file of its own, which is missing where swap is not accounted.
	return ownMemory(string(stat)) + counter(filepath.Join(dir, "memory.swap.current")), nil
}

// ownMemory is what a cgroup has that is on no disk, in bytes, by its memory.stat. v1 says so with and without what is below it, v2 only with that.
func ownMemory(stat string) (sum uint64) {
	all := map[string]uint64{}
	for line := range strings.Lines(stat) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		all[name] = number(value)
	}
	names := []string{"anon", "shmem"}
	if _, v1 := all["total_rss"]; v1 {
		names = []string{"total_rss", "total_shmem", "total_swap"}
	}
	for _, name := range names {
		sum += all[name]
	}
	return sum
}

// postCopyFits checks that a held container stays within its limit when the rest of its memory has come. Pages that come after the commit
// cannot be shared between processes. received are the images as they came, restored those that CRIU has read.
func (r *Runtime) postCopyFits(a migrate.Attempt, received, restored string) error {
	spec := a.Container.Spec
	if _, err := os.Stat(filepath.Join(received, migrate.LeftFile)); err != nil || spec.Limits().MemoryBytes == 0 {
		return nil
	}
	used, err := r.MemoryUsed(a)
	if err != nil {
		return err
	}
	coming, err := mappings.LazyBytes(restored)
	if err == nil && used+coming > spec.Resources.MemoryBytes+spec.SwapBytes {
		err = fmt.Errorf("post-copy would duplicate copy-on-write memory to %d MiB, beyond the container's limit; use --mode precopy", (used+coming)>>20)
	}
	return err
}
