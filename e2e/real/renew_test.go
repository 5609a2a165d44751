package real

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// It is what the only admin does after a leak: the old context ends, but never before the new one is written.
func TestRenewOwnContext(t *testing.T) {
	ctx, dir := harness.Context(t, time.Minute), t.TempDir()
	old, renewed := filepath.Join(dir, "old"), filepath.Join(dir, "new")
	c.Run(t, ctx, "user", "add", "e2e-leaked", "--role", "admin", "--file", old)
	t.Cleanup(func() { c.Run(t, harness.Context(t, time.Minute), "user", "remove", "e2e-leaked", "--yes") })
	exits := func(want int, context string, args ...string) {
		t.Helper()
		res, err := c.CLI(ctx, append([]string{"--config", context}, args...)...)
		if err != nil || res.Code != want {
			t.Errorf("%s with the %s context: exit %d, want %d: %s %v", args, filepath.Base(context), res.Code, want, res.Stderr, err)
		}
	}
	if res, err := c.CLI(ctx, "--config", old, "user", "renew", "e2e-leaked", "--file", "/proc/unwritable"); err != nil || res.Code == 0 {
		t.Errorf("renewing into a file that cannot be written: %+v, %v", res, err)
	}
	exits(0, old, "user", "renew", "e2e-leaked", "--file", renewed)
	exits(6, old, "user", "list")
	exits(0, renewed, "user", "list")
}
