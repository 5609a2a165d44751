package real

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// A running container can be moved by stopping it, and a stopped one as it is. Its files go along.
func TestMoveWithoutProcesses(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	r := redis(t, ctx, "still", "10.77.1.70", "n1", 1)
	c.Run(t, ctx, "exec", "still", "--", "sh", "-c", "echo kept >/root/note")
	before := initOf(t, ctx, "still")

	out := c.Run(t, ctx, "migrate", "still", "--to", "n2", "--mode", "restart")
	if node := oneCopy(t, ctx, "still", 10*time.Second); node != "n2" {
		t.Errorf("it runs on %s:\n%s", node, out)
	}
	if err := r.Fill(ctx, 0); err != nil {
		t.Errorf("Redis does not answer any more: %v", err)
	}
	if after := initOf(t, ctx, "still"); after == before {
		t.Error("its processes are the same ones")
	}

	if refused, err := c.CLI(ctx, "migrate", "still", "--to", "n3", "--mode", "cold"); err != nil || refused.Code != 4 {
		t.Errorf("cold, while it runs: %+v, %v", refused, err)
	}
	c.Run(t, ctx, "stop", "still")
	if out := c.Run(t, ctx, "migrate", "still", "--to", "n3"); !strings.Contains(out, "is on n3, stopped") {
		t.Errorf("moved while stopped:\n%s", out)
	}
	c.Run(t, ctx, "start", "still")
	if node := oneCopy(t, ctx, "still", 10*time.Second); node != "n3" {
		t.Errorf("it runs on %s", node)
	}
	if got := c.Run(t, ctx, "exec", "still", "--", "cat", "/root/note"); got != "kept\n" {
		t.Errorf("its file says %q", got)
	}
}
