//go:build failpoints

package faults

import (
	"context"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const (
	masters = 3
	lanes   = 4
	// lease is short, since many faults last until it is over.
	lease = 4 * time.Second
)

// c is the lab's cluster, shared by all lanes.
var c *harness.Cluster

// api asks its masters.
var api *harness.API

func TestMain(m *testing.M) {
	harness.Suite{
		Lab: lab.Config{Name: "e2efaults", Masters: masters, Nodes: 2 * lanes, DiskSize: 1 << 30,
			MasterArgs: []string{"--lease", lease.String(), "--report-period", "500ms", "--prepare-timeout", "10s", "--copy-timeout", "20s",
				"--switch-timeout", "20s", "--finish-timeout", "10s"}},
		Traps:     trapDir,
		Templates: []string{"busybox", "debian-redis"},
		Run: func() (code int, err error) {
			if api, err = c.API(); err != nil {
				return 1, err
			}
			defer api.Close()
			return c.Judged(m.Run())
		},
	}.Main(m, &c)
}

const trapDir = "failpoints"

// traps is where a host's programs look for what is to happen. It lives as long as the host is on.
func traps(host string) (failpoint.Dir, error) {
	dir, err := c.Lab.RunPath(host, trapDir)
	return failpoint.Dir(dir), err
}

// destroyAfter has a container destroyed when the test ends.
func destroyAfter(t *testing.T, name string) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if _, err := c.Must(ctx, "destroy", name, "--force", "--yes"); err != nil {
			t.Errorf("destroy after the test: %v", err)
		}
	})
}
