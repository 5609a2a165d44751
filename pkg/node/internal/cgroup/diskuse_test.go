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
	err := SetHostLimits(dirs, cluster.Spec{}, cluster.Spec{}, func() []string { return []string{"8:0"} })
	if b, _ := os.ReadFile(rule); err != nil || string(b) != "8:0 0" {
		t.Errorf("%q, %v", b, err)
	}
}
