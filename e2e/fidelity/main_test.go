package fidelity

import (
	"flag"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

const trapDir = "failpoints"

var c *harness.Cluster

func TestMain(m *testing.M) {
	name := "e2efidelity"
	if flag.Parse(); *withCensus {
		name = "e2ecensus"
		os.Setenv("PROBES", probeDir) // for template.sh
	}
	cfg := lab.Config{Name: name, Masters: 1, Nodes: 3, Unlike: true, SharedStorage: true, Env: []string{"VZCLUSTER_DUMP_AHEAD=1"}}
	harness.Suite{Lab: cfg, Traps: trapDir, Built: "cases"}.Main(m, &c)
}
