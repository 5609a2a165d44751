package ha

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var masters = []string{"m1", "m2", "m3"}

// Each master is cut off once: the others write, it does not, and after the healing all agree.
func TestMasterPartitions(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	c.Run(t, ctx, "create", "register", "--ostemplate", "busybox", "--ram", "32M", "--diskspace", "64M")
	t.Cleanup(func() { c.Run(t, harness.Context(t, time.Minute), "destroy", "register", "--yes") })
	addrs, err := c.Lab.Masters()
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range masters {
		if err := c.Lab.Cut(ctx, []string{m}, nil); err != nil {
			t.Fatal(err)
		}
		others := strings.Join(slices.Delete(slices.Clone(addrs), i, i+1), ",")
		units := fmt.Sprint(2000 + i)
		c.Run(t, ctx, "--masters", others, "set", "register", "--cpuunits", units)
		r, err := c.CLI(ctx, "--masters", addrs[i], "--timeout", "3s", "set", "register", "--cpuunits", "666")
		if err != nil || r.Code == 0 {
			t.Errorf("%s alone took a write: exit %d, %v", m, r.Code, err)
		}
		if err := c.Lab.Heal(ctx); err != nil {
			t.Fatal(err)
		}
		for _, a := range addrs {
			harness.Await(t, ctx, "every master shows the majority's write", func() error {
				got, err := c.Must(ctx, "--masters", a, "--timeout", "2s", "show", "register", "-j")
				if err == nil && !strings.Contains(got, `"cpuunits": `+units) {
					err = fmt.Errorf("it has %s", got)
				}
				return err
			})
		}
	}
}

// outage kills all masters, and starts them again after a time.
func outage(t *testing.T, ctx context.Context, d time.Duration) {
	t.Helper()
	for _, m := range masters {
		if err := c.Lab.Kill(m, lab.RoleMaster, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	for _, m := range masters {
		if err := c.Lab.Start(m); err != nil {
			t.Fatal(err)
		}
	}
}

// Without any master for a minute a container without high availability does not miss a beat. One with it stops, since its node can't know that
// nobody else starts it, and goes on where it was.
func TestNoMasters(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	online(t, ctx)
	plain := newLedger(t, ctx, "plain", "n1", false)
	ha := newLedger(t, ctx, "ha", "n1", true)
	begin := uptime()
	outage(t, ctx, time.Minute)
	ha.await(t, ctx, "it goes on", func(all []line) bool { return all[len(all)-1].epoch > 1 })
	online(t, ctx)
	plain.goesOn(t, ctx)
	beats := plain.check(t)
	longest, _ := gap(beats)
	t.Logf("without high availability: %d lines in %.0f s, the longest gap %v", len(beats), (uptime() - begin).Seconds(), longest)
	if last := beats[len(beats)-1]; last.epoch != 1 {
		t.Errorf("it was started anew: %+v", last)
	}
	if longest > 5*time.Second { // an fsync on a busy machine; a freeze would have lasted for 45 s
		t.Errorf("it stood still for %v", longest)
	}
	longest, next := gap(ha.check(t))
	t.Logf("with high availability: down for %v, then again on %s with epoch %d", longest, next.node, next.epoch)
	if next.node != "n1" {
		t.Errorf("it was started on %s, though n1 was alive", next.node)
	}
}

// Disarmed, a container with high availability lives through the same.
func TestDisarmed(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	online(t, ctx)
	ha := newLedger(t, ctx, "disarmed", "n2", true)
	c.Run(t, ctx, "ha", "disarm", "-m", "masters are worked on")
	outage(t, ctx, 25*time.Second)
	c.Run(t, ctx, "ha", "arm")
	online(t, ctx)
	ha.goesOn(t, ctx)
	all := ha.check(t)
	longest, _ := gap(all)
	t.Logf("%d lines, the longest gap %v", len(all), longest)
	if last := all[len(all)-1]; last.epoch != 1 {
		t.Errorf("it was started anew: %+v", last)
	}
	var st cluster.HAStatus
	if err := c.JSON(ctx, &st, "ha", "status"); err != nil || st.Disarmed || len(st.Problems) > 0 {
		t.Errorf("ha status: %+v, %v", st, err)
	}
}
