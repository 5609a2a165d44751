package ha

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// The target of a live migration loses its power after the commit, before it has let the container run: that is started elsewhere like any other
// container of a dead node, and what the source and the target still held of it goes.
func TestTargetDiesAfterCommit(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	online(t, ctx)
	l := newLedger(t, ctx, "handed", "n1", true)
	traps, undo := trapped(t, "n2")
	online(t, ctx)
	trap, err := traps.Arm(failpoint.TargetRelease.Before(), l.ctid, 1, failpoint.Hold)
	if err != nil {
		t.Fatal(err)
	}
	c.Run(t, ctx, "migrate", l.name, "--to", "n2", "--detach")
	if err := trap.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.Lab.Poweroff("n2"); err != nil {
		t.Fatal(err)
	}
	died := uptime()
	all := l.await(t, ctx, "it is started elsewhere", func(all []line) bool { return all[len(all)-1].epoch > 1 })
	first := all[len(all)-1]
	t.Logf("started on %s with epoch %d, %v after the target's death", first.node, first.epoch, (first.at - died).Round(10*time.Millisecond))
	if first.node == "n2" || first.epoch != 3 || first.at-died > promised+5*time.Second {
		t.Errorf("the first line elsewhere: %+v, %v after the target's death", first, first.at-died)
	}
	if err := errors.Join(undo(), c.Lab.Start("n2")); err != nil {
		t.Fatal(err)
	}
	online(t, ctx)
	harness.Await(t, ctx, "one copy is left", func() error {
		copies, err := c.KernelCopies(l.ctid)
		if err == nil && (len(copies) != 1 || copies[0].Host != first.node || copies[0].Frozen) {
			err = fmt.Errorf("there are %+v", copies)
		}
		return err
	})
	l.goesOn(t, ctx)
	l.check(t)
}
