package generated

import (
	"flag"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

const trapDir = "failpoints"

var (
	c       *harness.Cluster
	first   = flag.Int("first", 1, "the first seed")
	seeds   = flag.Int("seeds", 12, "how many programs to try")
	meddled = flag.Int("meddled", 6, "how many programs to change between the dump ahead and the freeze")
	without = flag.String("without", "thread-settings,firewall", `units and patches to turn off in turn, separated by commas, or "all"`)
)

func TestMain(m *testing.M) {
	cfg := lab.Config{Name: "generated", Masters: 1, Nodes: 2, SharedStorage: true, Env: []string{"VZCLUSTER_DUMP_AHEAD=1"}}
	harness.Suite{Lab: cfg, Traps: trapDir, Built: "generated", Templates: []string{"debian-12-systemd"}}.Main(m, &c)
}
