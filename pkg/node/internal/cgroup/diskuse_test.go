package cgroup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
)

// Without a rule, a container in a directory has no disk load on cgroup v1, and rebalancing cannot tell whom to move.
func TestDiskGetsARuleThatHasItCounted(t *testing.T) {
	defer func(was bool) { cgroups.TestMode = was }(cgroups.TestMode)
	cgroups.TestMode = true
	dirs := cgstat.Dirs{"blkio": t.TempDir()}
	rule := filepath.Join(dirs["blkio"], "blkio.throttle.read_bps_device")
	if err := os.WriteFile(rule, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err := SetHostLimits(dirs, cluster.Spec{}, func() []string { return []string{"8:0"} })
	if b, _ := os.ReadFile(rule); err != nil || string(b) != "8:0 0" {
		t.Errorf("%q, %v", b, err)
	}
}

func TestLimitsThatNoRecordHasAreLifted(t *testing.T) {
	defer func(was bool) { cgroups.TestMode = was }(cgroups.TestMode)
	cgroups.TestMode = true
	dir := t.TempDir()
	files := map[string][2]string{"cpuset.cpus": {"0", "\n"}, "io.weight": {"default 800", "100"}, "io.max": {"8:0 rbps=1", "8:0 rbps=max wbps=max riops=max wiops=max"}}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text[0]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := SetHostLimits(cgstat.Dirs{"": dir}, cluster.Spec{}, func() []string { return []string{"8:0"} })
	for name, text := range files {
		if b, _ := os.ReadFile(filepath.Join(dir, name)); err != nil || string(b) != text[1] {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
}
