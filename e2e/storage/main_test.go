package storage

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

const (
	trapDir     = "failpoints"
	metricsAddr = "127.0.0.1:7703" // on the master's host
)

var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{
		// Small disks can be filled. Only that of n3 has quotas.
		Lab:   lab.Config{Name: "e2estorage", Masters: 1, Nodes: 3, Unlike: true, DiskSize: 1 << 30, MasterArgs: []string{"--metrics-listen", metricsAddr}},
		Traps: trapDir,
		Built: "tools",
	}.Main(m, &c)
}
