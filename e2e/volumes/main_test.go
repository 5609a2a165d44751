package volumes

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:       lab.Config{Name: "e2evolumes", Masters: 3, Nodes: 2, DiskSize: 4 << 30, SharedStorage: true},
		Templates: []string{"busybox", "debian-postgres", "debian-12-systemd"},
	}.Main(m, &c)
}
