package real

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// TestLowMemoryTarget: a target that cannot hold a container's memory twice takes it all the same.
func TestLowMemoryTarget(t *testing.T) {
	const mib = 400
	ctx := harness.Context(t, 5*time.Minute)
	with := func(available int, f func()) {
		undo, err := c.LimitAvailable(ctx, "n2", available)
		if err != nil {
			t.Fatal(err)
		}
		f()
		if err := undo(); err != nil {
			t.Fatal(err)
		}
	}
	r := redis(t, ctx, "tight", "10.77.1.120", "n1", mib)
	before, err := r.Digest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	with(mib, func() {
		if r, err := c.CLI(ctx, "migrate", "tight", "--to", "n2"); err != nil || r.Code != 4 || !strings.Contains(r.Stderr, "no room") {
			t.Errorf("with room for less than its memory: %+v, %v", r, err)
		}
	})
	with(mib*7/4, func() {
		var after string
		used, size, err := c.PeakMemory(ctx, "n2", func() (err error) {
			if _, err = c.Must(ctx, "migrate", "tight", "--to", "n2"); err == nil {
				after, err = r.Digest(ctx)
			}
			return err
		})
		if err != nil || after != before || size < mib || used > size*5/4 {
			t.Errorf("the target used %d MiB for a Redis of %d MiB; digest %s, before %s: %v", used, size, after, before, err)
		}
		t.Logf("the target used at most %d MiB for a Redis of %d MiB", used, size)
	})
}
