package real

import (
	"context"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/redisprobe"
)

// c is the lab's cluster, shared by all tests.
var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{
		Lab:       lab.Config{Name: "e2e", Masters: 3, Nodes: 3},
		Templates: []string{"debian-redis", "debian-postgres", "busybox"},
		Run:       func() (int, error) { return c.Judged(m.Run()) },
	}.Main(m, &c)
}

// says compares what shell commands print in a container; before comes before each.
func says(t *testing.T, ctx context.Context, name, before string, want map[string]string) {
	t.Helper()
	for cmd, want := range want {
		if got := c.Run(t, ctx, "exec", name, "--", "sh", "-c", before+cmd); got != want {
			t.Errorf("%s: %q, want %q", cmd, got, want)
		}
	}
}

// redis makes a Redis container with an address, runs it, and fills it; it is destroyed when the test ends. args are more parameters of `create`.
func redis(t *testing.T, ctx context.Context, name, ip string, on string, mib int, args ...string) harness.Redis {
	t.Helper()
	r, err := c.Redis(ctx, name, ip, on, mib, args...)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := c.Must(ctx, "destroy", name, "--force", "--yes")
		for err != nil && t.Failed() && ctx.Err() == nil { // a failed test may leave a migration open, and its container would fail later tests
			time.Sleep(time.Second)
			_, err = c.Must(ctx, "destroy", name, "--force", "--yes")
		}
		if err != nil {
			t.Errorf("destroy after the test: %v", err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// watch starts the client whose connection must live through the rest of the test.
func watch(t *testing.T, ctx context.Context, r harness.Redis) *harness.Probe {
	t.Helper()
	p, err := r.Probe(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

// alive ends the client and asserts that its one connection lived and lost nothing.
func alive(t *testing.T, p *harness.Probe) redisprobe.Summary {
	t.Helper()
	s, err := p.Stop()
	if err != nil {
		t.Fatalf("the client: %v", err)
	}
	t.Logf("client: %s", s)
	if s.Count < 100 {
		t.Errorf("only %d increments: the client hardly ran", s.Count)
	}
	return s
}

// oneCopy asserts that exactly one copy runs and returns where.
func oneCopy(t *testing.T, ctx context.Context, name string, within time.Duration) string {
	t.Helper()
	node, err := c.OneCopy(ctx, name, within)
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// other returns a node that is not the named one.
func other(node string, nth int) string {
	var left []string
	for _, n := range []string{"n1", "n2", "n3"} {
		if n != node {
			left = append(left, n)
		}
	}
	return left[nth%len(left)]
}
