package ha

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// A container on shared storage moves live: its files stay where they are, and its processes do not notice.
func TestMigrate(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	online(t, ctx)
	l := newLedger(t, ctx, "mover", "n1", true)
	for _, to := range []string{"n2", "n1"} {
		c.Run(t, ctx, "migrate", l.name, "--to", to)
		if at, err := c.OneCopy(ctx, l.name, 30*time.Second); err != nil || at != to {
			t.Fatalf("it runs on %s, want %s: %v", at, to, err)
		}
		l.goesOn(t, ctx)
	}
	all := l.check(t)
	longest, _ := gap(all)
	t.Logf("%d lines of one process, the longest gap %v", len(all), longest)
	if last := all[len(all)-1]; last.epoch != 1 { // it was told once, when it was started
		t.Errorf("it was started anew: %+v", last)
	}
	owners, err := filepath.Glob(filepath.Join(filepath.Dir(l.file), "..", "owner.*"))
	if err != nil || len(owners) != 1 {
		t.Fatalf("the disk is claimed by %v, %v", owners, err)
	}
	if b, err := os.ReadFile(owners[0]); err != nil || strings.TrimSpace(string(b)) != "n1" || filepath.Base(owners[0]) != "owner.3" {
		t.Errorf("%s says %q, %v", owners[0], b, err)
	}
}
