package fidelity

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

const trapDir = "failpoints"

var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{Lab: lab.Config{Name: "e2efidelity", Masters: 1, Nodes: 3, Unlike: true, SharedStorage: true}, Traps: trapDir, Built: "cases"}.Main(m, &c)
}
