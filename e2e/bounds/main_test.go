// Package bounds tests that no guest can make a check or a freeze take as long as it likes.
package bounds

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const trapDir = "failpoints"

var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{Lab: lab.Config{Name: "e2ebounds", Masters: 1, Nodes: 2}, Traps: trapDir, Templates: multiply.Templates}.Main(m, &c)
}

// guest starts the container "guest" on n1.
func guest(t *testing.T) (context.Context, cluster.Container) {
	t.Helper()
	return guestOf(t, "busybox")
}

func guestOf(t *testing.T, template string) (context.Context, cluster.Container) {
	t.Helper()
	ctx := harness.Context(t, 5*time.Minute)
	t.Cleanup(func() { _, _ = c.CLI(ctx, "destroy", "guest", "--force") }) // the test may have done so
	harness.Check(t, multiply.Start(ctx, c, "guest", "n1", template))
	ct, err := c.Container(ctx, "guest")
	harness.Check(t, err)
	return ctx, ct
}

func blockers(t *testing.T, ctx context.Context) cluster.Blockers {
	t.Helper()
	r, err := c.CLI(ctx, "check", "guest", "-j")
	harness.Check(t, err)
	var checked []struct{ Blockers cluster.Blockers }
	if err := json.Unmarshal([]byte(r.Stdout), &checked); err != nil || len(checked) != 1 {
		t.Fatalf("check: %v: %s", err, r.Stderr)
	}
	return checked[0].Blockers
}

// begin runs a command beside the test.
func begin(ctx context.Context, args ...string) <-chan harness.Result {
	result := make(chan harness.Result, 1)
	go func() {
		r, err := c.CLI(ctx, args...)
		if err != nil {
			r = harness.Result{Code: -1, Stderr: err.Error()}
		}
		result <- r
	}()
	return result
}
