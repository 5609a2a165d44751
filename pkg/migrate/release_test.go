package migrate_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// An agent that dies while it releases has journalled that the tasks may have run: the next one never restores them again, though the images are still there (R9).
func TestNotRestoredAfterTheRelease(t *testing.T) {
	s := newStage(t)
	s.fillRoot(20)
	died := make(chan struct{})
	var once sync.Once
	s.dst.Hook = func(ctx context.Context, call, _ string) (err error) {
		if call == "Release" {
			once.Do(func() { close(died); <-ctx.Done(); err = errInjected })
		}
		return err
	}
	s.until("the release", func(cluster.Migration) bool {
		select {
		case <-died:
			return true
		default:
			return false
		}
	})
	s.killTarget()
	s.startTarget()
	s.until("the end", over)
	calls := slices.DeleteFunc(s.dst.Calls(), func(c string) bool { return c != "Restore 101" })
	if len(calls) != 1 {
		t.Errorf("restored %d times", len(calls))
	}
}

// The lease ends while the release is journalled: the target waits for the next one before anything runs (R2).
func TestNoReleaseWithoutLease(t *testing.T) {
	s := newStage(t)
	s.fillRoot(20)
	s.killTarget()
	leases, valid := 0, false // the target's steps follow one after the other
	s.lease = func(context.Context) error {
		leases++
		valid = leases > 1 // the first one does not last
		return nil
	}
	s.dst.Hook = func(_ context.Context, call, _ string) error {
		if call == "Release" && !valid {
			t.Error("released without a lease")
		}
		return nil
	}
	s.startTarget()
	if m := s.until("the end", over); m.Phase != cluster.PhaseDone {
		t.Errorf("ended in %s: %s", m.Phase, m.Reason)
	}
}

// An agent that dies after it has started the container anew, since its processes were gone, leaves word of that: the next one finds it running and would not know.
func TestLossOutlivesAgent(t *testing.T) {
	s := newStage(t)
	s.fillRoot(20)
	for _, call := range []string{"Release", "Start"} { // the first agent loses what it holds, the second one starts the container, and both die of it
		died := make(chan struct{})
		var once sync.Once
		s.dst.Hook = func(ctx context.Context, name, _ string) (err error) {
			if name == call {
				once.Do(func() { close(died); <-ctx.Done(); err = errInjected })
			}
			return err
		}
		s.until(call, func(cluster.Migration) bool {
			select {
			case <-died:
				return true
			default:
				return false
			}
		})
		s.killTarget()
		if call == "Start" {
			must(t, s.dst.Start(t.Context(), s.attempt.Container))
		}
		s.startTarget()
	}
	s.until("the end", over)
	if st := s.target.r.Status().Stats; st == nil || !strings.Contains(st.Lost, "its processes were lost at n2") {
		t.Errorf("the report says %+v", st)
	}
}

// Whatever masters say, files that the target has not voted for become neither the container nor a kept copy (R18).
func TestNoReleaseWithoutVote(t *testing.T) {
	for _, mode := range []string{cluster.ModeAuto, cluster.ModePostCopy, cluster.ModeRestart} {
		for _, phase := range []cluster.Phase{cluster.PhaseCommitted, cluster.PhaseDone} {
			t.Run(mode+" "+string(phase), func(t *testing.T) {
				s := newStage(t)
				s.rec.Mode = mode
				s.until("the copy", func(m cluster.Migration) bool { return m.Phase == cluster.PhaseCopy })
				s.killSource()
				s.rec.Phase = phase
				m := s.until("the target's end", func(m cluster.Migration) bool {
					return m.To.Step == cluster.TargetDiscarded || m.To.Step == cluster.TargetRunning
				})
				if c, has := s.dst.Live(ctid); has || m.To.Step != cluster.TargetDiscarded {
					t.Errorf("it is %s, with %+v", m.To.Step, c)
				}
			})
		}
	}
}
