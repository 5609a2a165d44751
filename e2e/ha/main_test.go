package ha

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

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

// testContext ends a test's commands before the package's time-out does.
func testContext(t *testing.T, limit time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	return ctx
}

// must is for steps that are not what the test is about.
func must(t *testing.T, ctx context.Context, args ...string) string {
	t.Helper()
	out, err := c.Must(ctx, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// poll waits until f has no objection.
func poll(t *testing.T, ctx context.Context, what string, f func() error) {
	t.Helper()
	for {
		err := f()
		if err == nil {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s: %v: %v", what, err, ctx.Err())
		}
	}
}

// online waits until all nodes are, and none is parked.
func online(t *testing.T, ctx context.Context) {
	t.Helper()
	poll(t, ctx, "all nodes are back", func() error {
		nodes, err := c.Nodes(ctx)
		for _, n := range nodes {
			if n.State != "online" || n.Parked {
				err = errors.Join(err, fmt.Errorf("%s is %s, parked %v", n.Name, n.State, n.Parked))
			}
		}
		return err
	})
}
