package ha

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// c is the lab's cluster, shared by all tests.
var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:       lab.Config{Name: "e2eha", Masters: 3, Nodes: 4, SharedStorage: true},
		Templates: []string{"busybox"},
		Run:       func() (int, error) { return c.Judged(m.Run()) },
	}.Main(m, &c)
}

// online waits until all nodes are, and none is parked.
func online(t *testing.T, ctx context.Context) {
	t.Helper()
	harness.Await(t, ctx, "all nodes are back", func() error {
		nodes, err := c.Nodes(ctx)
		for _, n := range nodes {
			if n.State != "online" || n.Parked {
				err = errors.Join(err, fmt.Errorf("%s is %s, parked %v", n.Name, n.State, n.Parked))
			}
		}
		return err
	})
}
