package real

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestPostCopy moves a Redis whose data changes faster than the link carries. It runs at the target while part of its memory is still at the source, the
// source's agent may die meanwhile, and nothing that was written is lost.
func TestPostCopy(t *testing.T) {
	ctx := harness.Context(t, 90*time.Second)
	const mib = 48
	r := redis(t, ctx, "late", "10.77.1.80", "n1", mib)
	p := watch(t, ctx, r)
	w, err := r.Write(ctx, mib, 20000)
	if err != nil {
		t.Fatal(err)
	}
	slowLinks(t, "200mbit")
	for _, to := range []string{"n2", "n1"} {
		from, err := c.Container(ctx, "late")
		if err != nil {
			t.Fatal(err)
		}
		id := detach(t, ctx, "late", to, "--mode", "postcopy")
		waitPhase(t, ctx, id, cluster.PhaseCommitted)
		if to == "n1" { // where it came from is killed while it is still needed
			if err := c.Lab.Kill(from.Node, lab.RoleNode, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			if err := c.Lab.Start(from.Node); err != nil {
				t.Fatal(err)
			}
		}
		waitPhase(t, ctx, id, cluster.PhaseDone)
		if node := oneCopy(t, ctx, "late", 30*time.Second); node != to {
			t.Errorf("it runs on %s", node)
		}
		m := migration(t, ctx, id)
		t.Logf("to %s: frozen %v, %d KiB came late", to, m.Stats.Frozen, m.Stats.MemoryLate>>10)
		if !m.Late() || m.Stats.MemoryLate == 0 {
			t.Errorf("nothing came late: %+v", m.Stats)
		}
	}
	if err := w.Stop(); err != nil {
		t.Error(err)
	}
	alive(t, p)
}

// TestSmallPostCopy: the target was about to restore all memory at once, since there is little of it, and then some of that comes late.
func TestSmallPostCopy(t *testing.T) {
	ctx := harness.Context(t, 90*time.Second)
	r := redis(t, ctx, "small", "10.77.1.82", "n1", 0)
	p := watch(t, ctx, r)
	for _, to := range []string{"n2", "n1"} {
		var m cluster.Migration
		if err := c.JSON(ctx, &m, "migrate", "small", "--to", to, "--mode", "postcopy"); err != nil {
			t.Fatal(err)
		}
		if !m.Late() {
			t.Errorf("nothing came late: %+v", m.Stats)
		}
	}
	alive(t, p)
}

// TestPostCopySourceLost: the old node dies while part of the container's memory is there. What was in memory is lost; the container is not.
func TestPostCopySourceLost(t *testing.T) {
	ctx := harness.Context(t, 90*time.Second)
	const mib = 48
	r := redis(t, ctx, "torn", "10.77.1.81", "n1", mib)
	w, err := r.Write(ctx, mib, 20000)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Stop() }() // it loses its connection
	before := initOf(t, ctx, "torn")
	if err := c.Lab.Rate("n1", "100mbit"); err != nil {
		t.Fatal(err)
	}
	id := detach(t, ctx, "torn", "n2", "--mode", "postcopy", "--op-key", "torn.1")
	waitPhase(t, ctx, id, cluster.PhaseCommitted)
	poweroff(t, "n1")
	defer func() {
		if err := c.Lab.Rate("n1", lab.RateOff); err != nil {
			t.Error(err)
		}
	}()
	time.Sleep(2 * time.Second)
	if err := c.Lab.Start("n1"); err != nil {
		t.Fatal(err)
	}
	waitPhase(t, ctx, id, cluster.PhaseDone)
	if m := migration(t, ctx, id); m.Stats.MemoryLost == 0 || !strings.Contains(m.Reason, "was lost with node n1") {
		t.Errorf("%d bytes lost, and the record says %q", m.Stats.MemoryLost, m.Reason)
	}
	if r, err := c.CLI(ctx, "job", "wait", "torn.1"); err != nil || r.Code != 8 || !strings.Contains(r.Stderr, "was lost with node n1") {
		t.Errorf("whoever waits for it hears: exit %d, %q, %v", r.Code, r.Stderr, err)
	}
	poll(t, ctx, "it runs again", func() bool {
		rec, err := c.Container(ctx, "torn")
		return err == nil && rec.State == cluster.ContainerRunning && rec.Epoch > 2
	})
	if node := oneCopy(t, ctx, "torn", time.Minute); node != "n2" {
		t.Errorf("it runs on %s", node)
	}
	if after := initOf(t, ctx, "torn"); after == before {
		t.Error("it goes on with memory that nobody had")
	}
	waitOnline(t, ctx, "n1")
}
