package lifecycle

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// What observe must not do, whatever is reported: touch a container whose migration is undecided, move it to another node, lower an
// epoch or an order, or drop a record while its owner still holds a copy.
func TestObserveIsSafe(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	states := []cluster.ContainerState{cluster.ContainerCreating, cluster.ContainerStopped, cluster.ContainerRunning, cluster.ContainerDestroying, cluster.ContainerFailed}
	copies := []cluster.CopyState{cluster.CopyCreating, cluster.CopyStopped, cluster.CopyRunning, cluster.CopyFrozen, cluster.CopyStaged, cluster.CopyRetired, cluster.CopyFailed, cluster.CopyDeclined, "nonsense"}
	phases := []cluster.Phase{cluster.PhasePending, cluster.PhasePrepare, cluster.PhaseCopy, cluster.PhaseSwitch, cluster.PhaseCommitted, cluster.PhaseDone, cluster.PhaseAborting}
	rapid.Check(t, func(t *rapid.T) {
		gen := rapid.Uint64Range(1, 4)
		c := cluster.Container{CTID: "101", Node: "n1", Epoch: cluster.Epoch(gen.Draw(t, "epoch")), RunGen: gen.Draw(t, "run"), SpecGen: gen.Draw(t, "spec"),
			State: rapid.SampledFrom(states).Draw(t, "state"), Want: rapid.SampledFrom([]cluster.RunState{cluster.WantRunning, cluster.WantStopped}).Draw(t, "want"),
			BootID: rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "boot"), Changed: now.Add(-time.Hour)}
		c.Spec.OnBoot = rapid.Bool().Draw(t, "onboot")
		var m *cluster.Migration
		if rapid.Bool().Draw(t, "migrating") {
			c.Migration = "7"
			m = &cluster.Migration{ID: "7", CTID: "101", Phase: rapid.SampledFrom(phases).Draw(t, "phase")}
		}
		var r *session.Report
		if rapid.Bool().Draw(t, "reported") {
			r = &session.Report{At: now, BootID: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "report boot")}
			for range rapid.IntRange(0, 3).Draw(t, "copies") {
				cp := session.CopyReport{RunGen: gen.Draw(t, "copy run"), ErrorGen: gen.Draw(t, "error gen")}
				cp.CTID, cp.Epoch, cp.State = "101", cluster.Epoch(gen.Draw(t, "copy epoch")), rapid.SampledFrom(copies).Draw(t, "copy state")
				cp.Error = rapid.SampledFrom([]string{"", "boom"}).Draw(t, "error")
				r.Copies = append(r.Copies, cp)
			}
			r.Index()
		}
		owner := cluster.Node{Name: "n1", State: cluster.NodeOnline, BootID: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "node boot")}
		o := observe(c, owner, m, r, now)
		if m != nil && !m.Phase.Decided() && (o.gone || !record.SameContainer(o.c, c)) {
			t.Fatalf("touched during %s: %+v -> %+v", m.Phase, c, o.c)
		}
		if o.c.Node != c.Node || o.c.Epoch < c.Epoch || o.c.RunGen < c.RunGen {
			t.Fatalf("%+v -> %+v", c, o.c)
		}
		if c.Want == cluster.WantStopped && o.c.Want == cluster.WantRunning {
			t.Fatalf("started by itself: %+v", o.c)
		}
		if o.gone && (c.State != cluster.ContainerDestroying || r == nil || r.BootID != owner.BootID || heldUpTo(r, c.CTID, c.Epoch)) {
			t.Fatalf("dropped %+v with %+v", c, r)
		}
		// The loop comes to rest. A boot, a new state and an error may each take one pass.
		o.c.Changed = now
		for pass := 2; !o.gone && m == nil; pass++ {
			again := observe(o.c, owner, m, r, now)
			if record.SameContainer(again.c, o.c) {
				break
			}
			if pass > 3 {
				t.Fatalf("never comes to rest: %+v -> %+v", o.c, again.c)
			}
			o = again
		}
	})
}

// judge never calls a node offline before its lease is over, whatever the order of reports and looks.
func TestNodeState(t *testing.T) {
	since := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	l := session.DefaultLeases
	rapid.Check(t, func(t *rapid.T) {
		n := cluster.Node{Name: "n1", State: rapid.SampledFrom([]cluster.NodeState{"", cluster.NodeOnline, cluster.NodeUnknown, cluster.NodeOffline}).Draw(t, "state")}
		var r *session.Report
		now, heard := since, since
		for range rapid.IntRange(1, 20).Draw(t, "looks") {
			now = now.Add(time.Duration(rapid.IntRange(1, 8000).Draw(t, "ms")) * time.Millisecond)
			if rapid.Bool().Draw(t, "report") {
				r, heard = &session.Report{At: now, BootID: "b"}, now
			}
			was := n.State
			var wake time.Time
			n, wake = nodeState(n, r, since, now, l)
			quiet := now.Sub(heard)
			switch {
			case n.State == cluster.NodeOffline && was != cluster.NodeOffline && quiet < l.Expiry():
				t.Fatalf("offline after %v", quiet)
			case n.State == cluster.NodeUnknown && was != cluster.NodeUnknown && quiet < l.Silent():
				t.Fatalf("unknown after %v", quiet)
			case r != nil && quiet < l.Silent() && n.State != cluster.NodeOnline:
				t.Fatalf("%s, though it reported %v ago", n.State, quiet)
			case quiet >= l.Expiry() && n.State == cluster.NodeOnline:
				t.Fatalf("online after %v", quiet)
			case n.State != cluster.NodeOffline && n.State != "" && !wake.After(now):
				t.Fatalf("%s, and no time to look again", n.State)
			}
		}
	})
}

// With a start order left, destroy would take it for a running one.
func TestFailedCreationEndsItsStart(t *testing.T) {
	c := cluster.Container{State: cluster.ContainerCreating, Want: cluster.WantRunning, RunGen: 1}
	var cp session.CopyReport
	cp.State = cluster.CopyFailed
	if observeCopy(&c, cp, time.Now()); c.State != cluster.ContainerFailed || c.Want != cluster.WantStopped {
		t.Errorf("it is %s, and is to be %s", c.State, c.Want)
	}
}

func TestReasonOfAFailedChangeEndsWithTheNext(t *testing.T) {
	c := cluster.Container{State: cluster.ContainerRunning, Want: cluster.WantRunning, RunGen: 1, SpecGen: 2}
	cp := session.CopyReport{RunGen: 1, SpecGen: 1, ErrorGen: 2}
	cp.State, cp.Error = cluster.CopyRunning, "apply: no"
	observeCopy(&c, cp, time.Now())
	c.SpecGen++
	cp.Error, cp.ErrorGen = "", 0 // a new agent
	if observeCopy(&c, cp, time.Now()); c.Reason == "" {
		t.Error("no reason before the next change is applied")
	}
	cp.SpecGen = c.SpecGen
	if observeCopy(&c, cp, time.Now()); c.Reason != "" {
		t.Errorf("the reason is still %q", c.Reason)
	}
}
