package migrate_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestMove(t *testing.T) {
	s := newStage(t)
	s.fillRoot(300)
	want := listing(t, s.src.Root(s.attempt))
	m := s.until("the end", over)
	if m.Phase != cluster.PhaseDone {
		t.Fatalf("ended in %s: %s", m.Phase, m.Reason)
	}
	s.expect(s.dst, 5)
	if got := listing(t, s.dst.Root(s.attempt)); !slices.Equal(got, want) {
		t.Errorf("root differs:\n%d entries, want %d", len(got), len(want))
	}
	if got, _ := os.ReadFile(s.dst.ConsoleLog(s.attempt)); string(got) != "booted\n" {
		t.Errorf("console log at the target: %q", got)
	}
	st := s.source.r.Status()
	if st.Stats == nil || st.Stats.ImageBytes == 0 || st.Stats.RootfsFiles < 300 || st.Stats.Frozen <= 0 {
		t.Errorf("stats: %+v", st.Stats)
	}
	var names []string
	for _, x := range append(st.Stages, s.target.r.Status().Stages...) {
		names = append(names, x.Stage)
	}
	for _, want := range []string{"freeze", "dump", "final-rootfs", "ship", "destroy", "verify", "restore", "sync", "commit", "release"} {
		if !slices.Contains(names, want) {
			t.Errorf("no stage %s in %v", want, names)
		}
	}
	calls := s.src.Calls()
	if slices.Index(calls, "Destroy 101") < slices.Index(calls, "Forward 101") || slices.Contains(calls, "Thaw 101") {
		t.Errorf("source: %v", calls)
	}
}

// What was held for the container goes on its way when its new address is known, and not when it runs.
func TestForwardEarly(t *testing.T) {
	s := newStage(t)
	forwarded := make(chan struct{})
	s.src.Hook = func(_ context.Context, name, _ string) error {
		if name == "Forward" {
			close(forwarded)
		}
		return nil
	}
	s.dst.Announced = func() {
		select {
		case <-forwarded:
		case <-time.After(20 * time.Second):
			t.Error("nothing was forwarded before the container ran")
		}
	}
	if m := s.until("the end", over); m.Phase != cluster.PhaseDone {
		t.Errorf("ended in %s: %s", m.Phase, m.Reason)
	}
}

// A container that would stand still for longer than allowed is never frozen.
func TestMaxDowntime(t *testing.T) {
	for _, mode := range []string{cluster.ModeAuto, cluster.ModePostCopy} {
		t.Run(mode, func(t *testing.T) {
			s := newStage(t)
			// It is a limit for nearly every freeze, not for the middle one.
			s.rec.Mode, s.rec.Predicted, s.rec.MaxDowntime = mode, cluster.Prediction{Base: 40 * time.Millisecond, Margin: 1.5}, 50*time.Millisecond
			m := s.until("the end", over)
			if m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, "estimated downtime is up to 60ms") {
				t.Errorf("ended in %s: %s", m.Phase, m.Reason)
			}
			if slices.Contains(s.src.Calls(), "Freeze 101") {
				t.Error("it was frozen")
			}
			s.expect(s.src, 4)
		})
	}
}

// A move that nobody has ordered keeps the goal by its estimate: it has neither a margin nor a deadline.
func TestKeepGoal(t *testing.T) {
	for frozen, want := range map[time.Duration]cluster.Phase{1: cluster.PhaseDone, time.Second: cluster.PhaseFailed} {
		s := newStage(t)
		s.rec.Mode, s.rec.KeepGoal, s.rec.Downtime = cluster.ModeStopCopy, true, 2
		s.rec.Predicted = cluster.Prediction{Margin: 10, Ways: []cluster.WayCost{{Way: cluster.ModeStopCopy, Frozen: frozen}}}
		m, refused := s.until("the end", over), want == cluster.PhaseFailed
		if m.Phase != want || strings.Contains(m.Reason, "exceeds the goal") != refused || slices.Contains(s.src.Calls(), "Freeze 101") == refused {
			t.Errorf("estimated at %v, it ended in %s: %s; %v", frozen, m.Phase, m.Reason, s.src.Calls())
		}
	}
}

// An agent that dies between its vote and the report of it says the same afterwards: how the memory went, too. After a post-copy the masters would else let
// the source go before the target has all of it.
func TestVoteOutlivesAgent(t *testing.T) {
	s := newStage(t)
	s.vote()
	before := s.source.r.Status()
	s.killSource()
	s.startSource()
	after := s.source.r.Status()
	if after.Digest != before.Digest || after.Stats == nil || after.Stats.Way != before.Stats.Way || after.Stats.Way == "" {
		t.Errorf("before %+v, after %+v", before, after)
	}
	s.until("the end", over)
	s.expect(s.dst, 5)
}

// A byte that changes on the way is found before anything is restored; the source runs on.
func TestCorruptImageByte(t *testing.T) {
	s := newStage(t)
	s.fillRoot(20)
	s.damageImage()
	m := s.until("the end", over)
	if m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, "differs from what was sent") {
		t.Errorf("ended in %s: %s", m.Phase, m.Reason)
	}
	if slices.Contains(s.dst.Calls(), "Restore 101") {
		t.Error("damaged images were restored")
	}
	s.expect(s.src, 4)
}

var errInjected = errors.New("injected")

// Whatever call of the runtime fails before the verdict, the source runs on.
func TestFailureAtEveryCall(t *testing.T) {
	for _, call := range []string{"src Preflight", "src Arm", "src Freeze", "src Dump", "src EndDump", "dst Reserve", "dst Prepare", "dst Restore"} {
		t.Run(call, func(t *testing.T) {
			s := newStage(t)
			s.fillRoot(20)
			host, name, _ := strings.Cut(call, " ")
			rt := map[string]*nodetest.Runtime{"src": s.src, "dst": s.dst}[host]
			rt.Hook = func(_ context.Context, c, _ string) error {
				if c == name {
					return errInjected
				}
				return nil
			}
			m := s.until("the end", over)
			if m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, "injected") {
				t.Errorf("ended in %s: %s", m.Phase, m.Reason)
			}
			s.expect(s.src, 4)
		})
	}
}

// An agent that dies at any call of the runtime, before or after it had its effect, and comes back, leaves one copy that runs and
// remembers; nothing runs twice on the way.
func TestAgentDiesAtEveryCall(t *testing.T) {
	type point struct{ host, call string }
	for _, p := range []point{
		{"src", "Preflight"}, {"src", "Arm"}, {"src", "Freeze"}, {"src", "Dump"}, {"src", "Thaw"}, {"src", "Forward"}, {"src", "Destroy"},
		{"dst", "Reserve"}, {"dst", "Prepare"}, {"dst", "Restore"}, {"dst", "Release"}, {"dst", "Discard"},
	} {
		for _, effect := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s %s effect=%v", p.host, p.call, effect), func(t *testing.T) {
				s := newStage(t)
				s.fillRoot(20)
				rt := map[string]*nodetest.Runtime{"src": s.src, "dst": s.dst}[p.host]
				if p.call == "Thaw" || p.call == "Discard" {
					s.damageImage()
				}
				died := make(chan struct{})
				var once sync.Once
				rt.Hook = func(ctx context.Context, c, _ string) error {
					mine := false
					if c == p.call {
						once.Do(func() { mine = true; close(died) })
					}
					if !mine {
						return nil
					}
					<-ctx.Done() // the agent is dead: its call never returns to anybody
					if effect {
						rt.Again(p.call, s.attempt)
					}
					return errInjected
				}
				s.until("the fault", func(cluster.Migration) bool {
					select {
					case <-died:
						return true
					default:
						return false
					}
				})
				if p.host == "src" {
					s.killSource()
					s.startSource()
				} else {
					s.killTarget()
					s.startTarget()
				}
				m := s.until("the end", over)
				t.Logf("%s: %s", m.Phase, m.Reason)
				if p.call == "Release" {
					// The held tasks died with the agent after the commit: a cold start is all that is left (R9, R11).
					c, _ := s.dst.Live(ctid)
					if m.Phase != cluster.PhaseDone || c.State != cluster.CopyRunning {
						t.Errorf("ended in %s with %+v", m.Phase, c)
					}
					return
				}
				if m.Phase == cluster.PhaseDone {
					s.expect(s.dst, 5)
				} else {
					s.expect(s.src, 4)
				}
			})
		}
	}
}

// The agents die after both votes and before anybody has read the verdict.
func TestDeathBetweenVotesAndVerdict(t *testing.T) {
	for _, who := range []string{"source", "target", "both"} {
		t.Run(who, func(t *testing.T) {
			s := newStage(t)
			s.fillRoot(20)
			s.vote() // the record is committed behind the agents' backs
			if who != "target" {
				s.killSource()
			}
			if who != "source" {
				s.killTarget()
			}
			s.mu.Lock()
			s.rec.From.Step, s.rec.To.Step = cluster.SourceShipped, cluster.TargetHeld
			must(t, s.rec.Move(cluster.PhaseCommitted, ""))
			s.mu.Unlock()
			if who != "target" {
				s.startSource()
			}
			if who != "source" {
				s.startTarget()
			}
			m := s.until("the end", over)
			if m.Phase != cluster.PhaseDone {
				t.Fatalf("ended in %s", m.Phase)
			}
			// Restored again from the images where the held restore died: memory is kept.
			s.expect(s.dst, 5)
		})
	}
}

// A target that was taken for dead after the commit never lets run what it holds: wherever it had come to, and whoever has the container now.
func TestOvertaken(t *testing.T) {
	for _, test := range []struct {
		name string
		at   string // the call that it is in when it hears of it; empty: it had only voted, and its agent is started anew
		node string
	}{
		{"before it heard the verdict", "", "n3"},
		{"before it heard the verdict, and it is its own again", "", "n2"},
		{"while it releases", "Release", "n3"},
		{"while it releases, and it is its own again", "Release", "n2"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newStage(t)
			s.attempt.Container.Spec.Storage = "nfs"
			s.killSource()
			s.killTarget()
			s.startSource()
			s.startTarget()
			inside := make(chan struct{})
			var once sync.Once
			s.dst.Hook = func(ctx context.Context, call, _ string) error {
				if call != test.at || call == "" {
					return nil
				}
				once.Do(func() { close(inside) })
				<-ctx.Done()
				return context.Cause(ctx)
			}
			s.until("both votes", func(m cluster.Migration) bool { return m.Phase == cluster.PhaseCommitted })
			if test.at == "" {
				s.killTarget()
			} else {
				<-inside
			}
			// Three epochs on it may have run anywhere.
			now := s.attempt.Container
			now.Node, now.Epoch = test.node, 8
			s.mu.Lock()
			s.now = &now
			s.rec.Phase = cluster.PhaseDone
			s.mu.Unlock()
			if test.at == "" {
				s.startTarget()
			}
			s.until("it is discarded", func(cluster.Migration) bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.target.r.Status().Step == string(cluster.TargetDiscarded)
			})
			if c, ok := s.dst.Live(ctid); ok {
				t.Errorf("the target has %+v", c)
			}
			s.until("the source destroys its copy", over)
			if c, ok := s.src.Live(ctid); ok {
				t.Errorf("the source still has %+v", c)
			}
		})
	}
}

// However long the masters are silent, no side decides anything: the source stays frozen, and nothing runs at the target (R2, R3).
func TestSilentMastersWaits(t *testing.T) {
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprintf("dump fails %v", fails), func(t *testing.T) {
			s := newStage(t)
			s.fillRoot(5)
			end := s.dst
			if fails {
				end = s.src
				s.src.Hook = func(_ context.Context, call, _ string) error {
					if call == "Dump" {
						return errInjected
					}
					return nil
				}
				s.switching(func() bool { return s.source.r.Status().Error != "" })
			} else {
				s.vote()
			}
			time.Sleep(1500 * time.Millisecond) // in which nothing is to happen
			if c, _ := s.src.Live(ctid); c.State != cluster.CopyFrozen {
				t.Errorf("the source's copy is %s", c.State)
			}
			if slices.Contains(s.dst.Calls(), "Release 101") {
				t.Error("the target has let it run")
			}
			if m := s.until("the end", over); (m.Phase == cluster.PhaseDone) == fails {
				t.Errorf("ended %s: %s", m.Phase, m.Reason)
			}
			s.expect(end, map[bool]cluster.Epoch{false: 5, true: 4}[fails])
		})
	}
}

// A frozen source does not thaw because of anything but the verdict on its own attempt (R3), and its vote stands after a restart.
func TestFrozenSourceWaits(t *testing.T) {
	s := newStage(t)
	s.fillRoot(5)
	s.until("frozen", func(cluster.Migration) bool { c, _ := s.src.Live(ctid); return c.State == cluster.CopyFrozen })
	s.killTarget()
	s.killSource()
	s.startSource()
	other := s.rec
	other.ID, other.Phase = "8", cluster.PhaseFailed
	s.source.r.Assign(migrate.Assignment{Migration: other, Container: s.attempt.Container})
	older := s.rec
	older.Epoch, older.Phase = 3, cluster.PhaseAborting
	s.source.r.Assign(migrate.Assignment{Migration: older, Container: s.attempt.Container})
	if c, _ := s.src.Live(ctid); c.State != cluster.CopyFrozen {
		t.Fatalf("it is %s", c.State)
	}
	s.startTarget()
	m := s.until("the end", over)
	if m.Phase == cluster.PhaseDone {
		s.expect(s.dst, 5)
	} else {
		s.expect(s.src, 4)
	}
}

// A source keeps its frozen copy after the commit until the container runs at the target (R10).
func TestCommittedSourceWaits(t *testing.T) {
	s := newStage(t)
	s.dst.Hook = func(_ context.Context, call, _ string) error {
		if call == "Release" {
			time.Sleep(300 * time.Millisecond) // in which nothing is to happen
			if c, ok := s.src.Live(ctid); !ok || c.State != cluster.CopyFrozen {
				t.Errorf("before the container runs at the target, the source has %+v (%v)", c, ok)
			}
		}
		return nil
	}
	if m := s.until("the end", over); m.Phase != cluster.PhaseDone {
		t.Errorf("ended in %s: %s", m.Phase, m.Reason)
	}
	s.expect(s.dst, 5)
}

// A stream that does not fit the record is turned away.
func TestWrongStreams(t *testing.T) {
	s := newStage(t)
	good := vzpb.TransferOpen{Migration: "7", Ctid: ctid, Epoch: 4, Source: "n1", Target: "n2", Versions: []vzpb.TransferVersion{2}}
	for name, change := range map[string]func(o *vzpb.TransferOpen){
		"attempt":     func(o *vzpb.TransferOpen) { o.Migration = "6" },
		"epoch":       func(o *vzpb.TransferOpen) { o.Epoch = 3 },
		"source":      func(o *vzpb.TransferOpen) { o.Source = "n3" },
		"target":      func(o *vzpb.TransferOpen) { o.Target = "n3" },
		"ctid":        func(o *vzpb.TransferOpen) { o.Ctid = "102" },
		"version":     func(o *vzpb.TransferOpen) { o.Versions = nil },
		"certificate": func(*vzpb.TransferOpen) {},
	} {
		t.Run(name, func(t *testing.T) {
			from := "n1"
			if name == "certificate" {
				from = "n3" // it says the right thing, and is somebody else
			}
			conn, err := s.dialAs(from, "n2")
			must(t, err)
			defer conn.Close()
			o := vzpb.TransferOpen{Migration: good.Migration, Ctid: good.Ctid, Epoch: good.Epoch, Source: good.Source, Target: good.Target, Versions: good.Versions}
			change(&o)
			stream, err := vzpb.NewNodeClient(conn).Transfer(t.Context())
			must(t, err)
			must(t, stream.Send(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Open{Open: &o}}))
			if r, err := stream.Recv(); err == nil {
				t.Fatalf("answered with %v", r)
			}
		})
	}
}
