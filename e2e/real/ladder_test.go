package real

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// slowLinks caps the links of n1 and n2 until the test ends.
func slowLinks(t *testing.T, rate string) {
	t.Helper()
	for _, n := range []string{"n1", "n2"} {
		t.Cleanup(func() {
			if err := c.Lab.Rate(n, lab.RateOff); err != nil {
				t.Error(err)
			}
		})
		if err := c.Lab.Rate(n, rate); err != nil {
			t.Fatal(err)
		}
	}
}

// TestHeavyWriter: without any flag, a Redis that dirties twice what the link carries is slowed down until little is left for the freeze.
func TestHeavyWriter(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	const mib, link = 32, 200_000_000 / 8
	r := redis(t, ctx, "heavy", "10.77.1.183", "n1", mib)
	p := watch(t, ctx, r)
	w, err := r.Write(ctx, mib, 2*link/4096)
	if err != nil {
		t.Fatal(err)
	}
	slowLinks(t, "200mbit")
	var m cluster.Migration
	if err := c.JSON(ctx, &m, "migrate", "heavy", "--to", "n2"); err != nil {
		t.Fatal(err)
	}
	s := m.Stats
	t.Logf("with %v of its CPU time %d KiB were left after %d rounds; frozen for %v", s.Throttled, s.MemoryFinal>>10, s.MemoryRounds, s.Frozen)
	if s.Throttled == 0 || s.Expected > m.Downtime || float64(s.MemoryFinal) > 1.5*link*m.Downtime.Seconds() {
		t.Errorf("with a goal of %v: %+v", m.Downtime, s)
	}
	if err := w.Stop(); err != nil {
		t.Error(err)
	}
	oneCopy(t, ctx, "heavy", 30*time.Second)
	alive(t, p)
}

// hasty writes 8 MiB of memory over and over: several times as fast as a link of 100 Mbit/s carries, and more slowly with a few per cent of the CPU time.
const hasty = `setsid sh -c 'i=0; while :; do dd if=/dev/urandom of=/dev/shm/data bs=256k count=1 seek=$((i % 32)) conv=notrunc; i=$((i + 1)); done' </dev/null >/dev/null 2>&1 &`

// TestThrottled moves a container that writes faster than its memory goes over, and may be slowed down for that: it is, in its cgroup, then stands still
// for as long as allowed, and has all its CPU time again afterwards.
func TestThrottled(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	const quota, limit = 100_000, 700 * time.Millisecond
	r := redis(t, ctx, "hasty", "10.77.1.83", "n1", 1, "--cpulimit", "100")
	rec, err := c.Container(ctx, "hasty")
	if err != nil {
		t.Fatal(err)
	}
	p := watch(t, ctx, r)
	c.Run(t, ctx, "migrate", "hasty", "--to", "n2") // so that the cluster knows how long that takes
	c.Run(t, ctx, "exec", "hasty", "--", "sh", "-c", hasty)
	slowLinks(t, "100mbit")
	id := detach(t, ctx, "hasty", "n1", "--max-downtime", limit.String())
	poll(t, ctx, "less CPU time", func() bool {
		now, err := c.CPUQuota("n2", rec.CTID)
		if m := migration(t, ctx, id); err != nil || m.Phase.Decided() {
			t.Fatalf("it was not slowed down: quota %d, %v; migration %s: %s: %+v", now, err, m.Phase, m.Reason, m.Stats)
		}
		return now > 0 && now < quota
	})
	var m cluster.Migration
	for try := 1; ; try++ { // one move in ten may overrun its estimate, and is aborted at the limit
		poll(t, ctx, "its end", func() bool { m = migration(t, ctx, id); return m.Closed })
		if try == 3 || !contains(m.Reason, "reached its limit") {
			break
		}
		id = detach(t, ctx, "hasty", "n1", "--max-downtime", limit.String())
	}
	if node := oneCopy(t, ctx, "hasty", 10*time.Second); node != "n1" {
		t.Fatalf("it runs on %s: %s", node, m.Reason)
	}
	t.Logf("with %v of its CPU time it was frozen for %v", m.Stats.Throttled, m.Stats.Frozen)
	if m.Stats.Widened < 2 || m.Stats.Throttled <= 0 || m.Stats.Expected > limit || m.Stats.Frozen > 2*limit { // the commit and the release follow the deadline
		t.Errorf("not as ordered: %+v", m.Stats)
	}
	if now, err := c.CPUQuota("n1", rec.CTID); err != nil || now != quota {
		t.Errorf("after the move its quota is %d, %v; want %d", now, err, quota)
	}
	alive(t, p)
}

// TestLadderTakesPostCopy: nobody orders a post-copy, but the container allows it, and writes too fast for anything else.
func TestLadderTakesPostCopy(t *testing.T) {
	ctx := harness.Context(t, 90*time.Second)
	const mib = 32
	r := redis(t, ctx, "allows", "10.77.1.84", "n1", mib, "--postcopy", "allow")
	p := watch(t, ctx, r)
	w, err := r.Write(ctx, mib, 20000)
	if err != nil {
		t.Fatal(err)
	}
	slowLinks(t, "200mbit")
	var m cluster.Migration
	if err := c.JSON(ctx, &m, "migrate", "allows", "--to", "n2", "--throttle=false"); err != nil {
		t.Fatal(err)
	}
	if node := oneCopy(t, ctx, "allows", 30*time.Second); node != "n2" || !m.Late() || m.Stats.MemoryLate == 0 || m.Stats.Why == "" {
		t.Errorf("it runs on %s: %+v", node, m.Stats)
	}
	if err := w.Stop(); err != nil {
		t.Error(err)
	}
	alive(t, p)
}
