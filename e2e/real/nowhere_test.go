package real

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// A container whose init works on n1 alone passes every trial, and fails after the commit.
func TestStartFailsAfterTheCommit(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	c.Run(t, ctx, "create", "picky", "--ostemplate", "busybox", "--on", "n1", "--ram", "64M", "--cpus", "0.1", "--start")
	t.Cleanup(func() { c.Run(t, context.WithoutCancel(ctx), "destroy", "picky", "--force", "--yes") })
	fails := func(code int, says string, args ...string) {
		t.Helper()
		if r, err := c.CLI(ctx, args...); err != nil || r.Code != code || !strings.Contains(r.Stdout+r.Stderr, says) {
			t.Fatalf("%v: %+v, %v; want exit code %d and %q", args, r, err, code, says)
		}
	}

	before := initOf(t, ctx, "picky")
	c.Run(t, ctx, "set", "picky", "--init", "/picky")
	fails(4, "/picky, is missing", "migrate", "picky", "--to", "n2", "--mode", "restart")
	if initOf(t, ctx, "picky") != before {
		t.Error("it was stopped for a move that could not work")
	}

	c.Run(t, ctx, "exec", "picky", "--", "sh", "-c", `printf '#!/bin/sh\n[ $VZ_NODE = n1 ] && exec /sbin/init\necho not here\n' >/picky; chmod +x /picky`)
	const why = "init (/picky) exited with status 0"
	fails(8, why, "migrate", "picky", "--to", "n2", "--mode", "restart")
	for _, args := range [][]string{{"list", "picky"}, {"show", "picky"}} {
		if out := c.Run(t, ctx, args...); !strings.Contains(out, "failed") || !strings.Contains(out, why) {
			t.Errorf("%v:\n%s", args, out)
		}
	}
	if out := c.Run(t, ctx, "console", "picky"); !strings.Contains(out, "not here") {
		t.Errorf("console:\n%s", out)
	}
	if r, _ := c.CLI(ctx, "verify"); !strings.Contains(r.Stdout, why) {
		t.Errorf("verify: %+v", r)
	}
	c.Run(t, ctx, "set", "picky", "--description", "unlocked")
	fails(4, why, "start", "picky")
	c.Run(t, ctx, "migrate", "picky", "--to", "n1")
	if node := oneCopy(t, ctx, "picky", 10*time.Second); node != "n1" {
		t.Errorf("it runs on %s", node)
	}

	fails(8, why, "migrate", "picky", "--to", "n2", "--mode", "restart")
	c.Run(t, ctx, "stop", "picky")
	c.Run(t, ctx, "migrate", "picky", "--to", "n3")
}
