package migrate_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
)

// sleepy is the source of a container with 2,000 processes, of which one is awake. With the stage's factor, that takes 46 s without twins and 1.5 s with them.
type sleepy struct {
	*nodetest.Runtime
	a        migrate.Attempt
	policy   cluster.TwinsPolicy
	obstacle error
	round    time.Duration // of memory, unless it is throttled

	mu            sync.Mutex
	slow, wasSlow bool
	unthrottled   int // rounds since it was first throttled
}

func (*sleepy) Census(migrate.Attempt) (migrate.Census, error) {
	return migrate.Census{Processes: 2000, Threads: 2000}, nil
}

func (e *sleepy) Throttle(_ context.Context, _ migrate.Attempt, share float64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.slow, e.wasSlow = share < 1, e.wasSlow || share < 1
	return nil
}

func (e *sleepy) Arm(ctx context.Context, a migrate.Attempt) error {
	e.mu.Lock()
	slow := e.slow
	if e.mu.Unlock(); slow {
		return errors.New("it has no time to read its messages")
	}
	return e.Runtime.Arm(ctx, a)
}

func (e *sleepy) CopyMemory(ctx context.Context, a migrate.Attempt) (memory.Source, error) {
	s, err := e.Runtime.CopyMemory(ctx, a)
	return sleepyMemory{s, e}, err
}

type sleepyMemory struct {
	memory.Source
	e *sleepy
}

func (m sleepyMemory) Copy(ctx context.Context, r *memory.Round) (memory.Sent, error) {
	m.e.mu.Lock()
	slow := m.e.slow
	if m.e.wasSlow && !slow {
		m.e.unthrottled++
	}
	if m.e.mu.Unlock(); !slow {
		time.Sleep(m.e.round)
	}
	return m.Source.Copy(ctx, r)
}

func (m sleepyMemory) Twins() (cluster.TwinsPolicy, error) { return m.e.policy, m.e.obstacle }
func (sleepyMemory) WantTwins() error                      { return nil }

func (sleepyMemory) Awake(context.Context) (awake census.Counts, _ error) {
	err := errors.Join(awake.Add(census.Processes, 1), awake.Add(census.Threads, 1))
	return awake, err
}

func (m sleepyMemory) Resume(ctx context.Context) error {
	return errors.Join(m.e.Throttle(ctx, m.e.a, 1), m.e.Thaw(ctx, m.e.a))
}

// keeper is a target whose twins are an ordinary restore at the end.
type keeper struct {
	*nodetest.Runtime
	unmade, misfit, spoiled error
	replica                 bool
	store                   *pagestore.Store
}

func (e *keeper) MakeTwins(_ context.Context, _ migrate.Attempt, _ string, store *pagestore.Store, _ time.Time) (int, error) {
	e.store = store
	return 2000, e.unmade
}

func (e *keeper) UpdateTwins(ctx context.Context, a migrate.Attempt, dir string, begun func()) (spoiled, err error) {
	if e.spoiled != nil {
		return e.spoiled, nil
	}
	return nil, e.Restore(ctx, a, dir, e.store, begun)
}

func (e *keeper) CompareTwins(migrate.Attempt, string) error     { return e.misfit }
func (*keeper) FollowMemory(migrate.Attempt)                     {}
func (*keeper) DiscardTwins(migrate.Attempt) error               { return nil }
func (*keeper) FreeInodes(migrate.Attempt) error                 { return nil }
func (*keeper) HashCache(migrate.Attempt) rootcopy.Cache         { return nil }
func (e *keeper) Keeper(migrate.Attempt) (rootcopy.Keeper, bool) { return nil, e.replica }

// twinStage begins a move that has twins where they pay.
func twinStage(t *testing.T, change func(*stage, *sleepy, *keeper)) *stage {
	return newStage(t, func(s *stage) {
		from, to := &sleepy{Runtime: s.src, a: s.attempt, policy: cluster.TwinsAuto}, &keeper{Runtime: s.dst}
		s.from, s.to, s.rec.Predicted.Factor = from, to, 10
		change(s, from, to)
	})
}

// outcome waits for the end, and counts the freezes.
func (s *stage) outcome() (m cluster.Migration, stats cluster.MigrationStats, freezes int) {
	m = s.until("the end", over)
	return m, *s.source.r.Status().Stats, len(slices.DeleteFunc(s.src.Calls(), func(c string) bool { return c != "Freeze "+ctid }))
}

// A limit that only twins can keep allows the move. If they are lost, it ends before the long freeze.
func TestLimitCountsWithTwins(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*stage, *sleepy, *keeper)
		freezes int
		refusal string
	}{
		"they fit":             {func(*stage, *sleepy, *keeper) {}, 2, ""},
		"they are turned off":  {func(s *stage, _ *sleepy, _ *keeper) { s.rec.Twins = new(false) }, 0, "is up to 46."},
		"they would not pay":   {func(s *stage, _ *sleepy, _ *keeper) { s.rec.Predicted.Twins.Misfits = true }, 0, "it has no twins: those of its last moves"},
		"their own factor":     {func(s *stage, _ *sleepy, _ *keeper) { s.rec.Predicted.Twins.Factor = 100 }, 0, "is up to 15."},
		"their own margin":     {func(s *stage, _ *sleepy, _ *keeper) { s.rec.Predicted.Twins.Margin = 10 }, 0, "is up to 15."},
		"they cannot be made":  {func(_ *stage, _ *sleepy, to *keeper) { to.unmade = errInjected }, 1, "it has no twins: injected"},
		"they never fit":       {func(_ *stage, _ *sleepy, to *keeper) { to.misfit = errInjected }, 4, "it has no twins: injected"},
		"an unknown replica":   {func(s *stage, _ *sleepy, to *keeper) { s.attempt.Standby, to.replica = true, true }, 1, "its files update a replica"},
		"a copy is to be kept": {func(s *stage, _ *sleepy, _ *keeper) { s.attempt.Standby = true }, 2, ""},
		"a goal to be kept": {func(s *stage, _ *sleepy, _ *keeper) {
			s.rec.MaxDowntime, s.rec.Downtime, s.rec.KeepGoal, s.rec.Predicted.Twins.Likely = 0, 10*time.Second, true, true
		}, 2, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := twinStage(t, func(s *stage, from *sleepy, to *keeper) {
				s.rec.MaxDowntime = 10 * time.Second
				c.change(s, from, to)
			})
			m, stats, freezes := s.outcome()
			if freezes != c.freezes || (m.Phase == cluster.PhaseDone) != (c.refusal == "") || !strings.Contains(m.Reason, c.refusal) {
				t.Fatalf("%s after %d freezes: %s", m.Phase, freezes, m.Reason)
			}
			if lost := c.refusal != "" && c.freezes > 0; lost != (stats.NoTwins != "") {
				t.Errorf("no twins: %q", stats.NoTwins)
			}
			if c.refusal != "" {
				s.expect(s.src, 4)
				return
			}
			if s.expect(s.dst, 5); stats.Expected < 10*stats.Work.Twinned || stats.Expected > stats.Work.State || stats.Work.Twinned == 0 {
				t.Errorf("%v were expected of %+v", stats.Expected, stats.Work)
			}
		})
	}
}

// Twins that are spoiled under the last freeze leave only the deadline.
func TestLimitEndsARestoreAfterTwins(t *testing.T) {
	s := twinStage(t, func(s *stage, _ *sleepy, to *keeper) {
		s.rec.MaxDowntime, s.rec.Predicted.Factor, to.spoiled = 2*time.Second, 1, errInjected
		s.dst.Hook = func(ctx context.Context, call, _ string) error {
			if call == "Restore" {
				<-ctx.Done()
			}
			return nil
		}
	})
	if m, _, freezes := s.outcome(); freezes != 2 || !strings.Contains(m.Reason, "reached its limit") {
		t.Errorf("%s after %d freezes: %s", m.Phase, freezes, m.Reason)
	}
	s.expect(s.src, 4)
}

// Only twins that were asked for are missed.
func TestTwinsThatDoNotPayAreNoWarning(t *testing.T) {
	for policy, want := range map[cluster.TwinsPolicy]string{cluster.TwinsNever: "", cluster.TwinsAuto: "", cluster.TwinsAlways: errInjected.Error()} {
		s := twinStage(t, func(s *stage, from *sleepy, _ *keeper) {
			s.rec.Predicted.Factor, from.policy, from.obstacle = 1, policy, errInjected
		})
		if m, stats, freezes := s.outcome(); m.Phase != cluster.PhaseDone || freezes != 1 || stats.NoTwins != want {
			t.Errorf("%s: %s after %d freezes; no twins: %q", policy, m.Phase, freezes, stats.NoTwins)
		}
	}
}

// Each freeze ends the throttling, and Arm interrupts it.
func TestThrottledAgainAfterAnEarlyFreeze(t *testing.T) {
	var source *sleepy
	s := twinStage(t, func(s *stage, from *sleepy, _ *keeper) {
		s.rec.Downtime, s.rec.Throttle, s.rec.Predicted.Factor = 300*time.Millisecond, true, 1
		source, from.round = from, 300*time.Millisecond
	})
	m, stats, freezes := s.outcome()
	if m.Phase != cluster.PhaseDone || freezes != 2 || stats.Throttled == 0 || source.unthrottled > 0 {
		t.Errorf("%s after %d freezes; throttled to %v, but not in %d rounds", m.Phase, freezes, stats.Throttled, source.unthrottled)
	}
}

// A source that has voted stays frozen, also one that has thawed before (R3).
func TestTwinsThawNoMoreAfterTheVote(t *testing.T) {
	s := twinStage(t, func(*stage, *sleepy, *keeper) {})
	s.vote()
	time.Sleep(200 * time.Millisecond) // in which nothing is to happen
	if c, _ := s.src.Live(ctid); c.State != cluster.CopyFrozen {
		t.Fatalf("the source's copy is %s", c.State)
	}
	s.until("the end", over)
	s.expect(s.dst, 5)
}
