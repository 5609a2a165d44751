// Package reconcile runs level-triggered controllers: it batches their steps into transactions and retries them. It owns no records.
package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Runner runs the reconcilers of one term.
type Runner struct {
	Store     *store.Store
	Registry  *session.Registry
	Allocator *placement.Allocator
	Resign    func(error) // ends the term
}

// Step is one change that a reconciler wants. do works out the change again on the transaction's own reads, with the same pure function
// that the reconciler used, and does nothing if it is no longer wanted; it returns what to log once the change is stored.
type Step struct {
	What string
	Do   func(tx *store.Tx) (logged func(), err error)
	// Reserve replaces Do in a step that places something: it runs inside [placement.Allocator.Reserve].
	Reserve func(tx *placement.Txn) (logged func(), err error)
	// Fence are the nodes that it takes containers from, or the promise that nobody else does, and when each was last heard. None is answered
	// before the outcome is known.
	Fence map[string]time.Time
}

// Func looks at everything and says what to change now, and when to look again at the latest (zero: when something changes).
type Func func(st *store.State, seen session.Snapshot, now time.Time) (steps []Step, wake time.Time)

// RetryPause is how long a loop waits after a change that could not be stored for a reason that may pass.
const RetryPause = 500 * time.Millisecond

// Run runs a reconciler, again after everything that changes, until ctx ends. It fails only when this master can't lead any more.
func (r *Runner) Run(ctx context.Context, name string, p Func) error {
	return r.run(ctx, name, p, true)
}

// RunUrgent is Run without the pause after a long pass, for a reconciler that frozen containers wait for.
func (r *Runner) RunUrgent(ctx context.Context, name string, p Func) error {
	return r.run(ctx, name, p, false)
}

func (r *Runner) run(ctx context.Context, name string, p Func, throttle bool) error {
	for {
		// The snapshot first: a state read after it is at least as new as what woke us.
		seen, changed := r.Registry.Snapshot()
		now := time.Now()
		wake, looked, err := r.pass(ctx, name, p, seen, now)
		if err != nil {
			return err
		}
		if throttle {
			if err := backOff(ctx, looked); err != nil {
				return err
			}
		}
		if err := Await(ctx, changed, wake, now); err != nil {
			return err
		}
	}
}

const (
	// shortPass is a look after which a loop need not rest: in all but very large clusters.
	shortPass = 500 * time.Microsecond
	// maxRest bounds the rest after a long one.
	maxRest = time.Second
)

// backOff keeps a loop that has much to look at from taking more than a tenth of a CPU while everything changes all the time.
func backOff(ctx context.Context, looked time.Duration) error {
	if looked < shortPass {
		return nil
	}
	return Await(ctx, nil, time.Now().Add(min(9*looked, maxRest)), time.Now())
}

// RunPeriodic runs a reconciler that is only about the time gone by.
func (r *Runner) RunPeriodic(ctx context.Context, name string, p Func) error {
	for {
		seen, _ := r.Registry.Snapshot()
		now := time.Now()
		wake, _, err := r.pass(ctx, name, p, seen, now)
		if err != nil {
			return err
		}
		if err := Await(ctx, nil, wake, now); err != nil {
			return err
		}
	}
}

// pass runs a reconciler once and carries out its steps. The loop looks again at wake. looked is how long the reconciler alone took.
func (r *Runner) pass(ctx context.Context, name string, p Func, seen session.Snapshot, now time.Time) (wake time.Time, looked time.Duration, err error) {
	begin := time.Now()
	steps, wake := p(r.Store.View(), seen, now)
	looked = time.Since(begin)
	for some := range slices.Chunk(steps, stepsAtOnce) {
		if len(some) > 1 && r.Commit(ctx, some...) == nil {
			continue
		}
		for _, s := range some {
			if err := r.Commit(ctx, s); err != nil {
				if ctx.Err() != nil || errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrStopped) {
					return wake, looked, fmt.Errorf("%s loop: %s: %w", name, s.What, err)
				}
				slog.Warn("change not stored, will be tried again", "loop", name, "what", s.What, "err", err)
				wake = Soonest(wake, now.Add(RetryPause))
			}
		}
	}
	return wake, looked, nil
}

// stepsAtOnce is how many steps share a transaction, and so the price of agreement. Few enough for the store's limits.
const stepsAtOnce = 16

// Commit stores steps in one transaction.
func (r *Runner) Commit(ctx context.Context, steps ...Step) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	fenced := map[string]time.Time{}
	for _, s := range steps {
		maps.Copy(fenced, s.Fence)
	}
	unfence := func() {}
	if len(fenced) > 0 {
		var err error
		if unfence, err = r.Registry.Fence(fenced); err != nil {
			return err
		}
	}
	logs, err := r.update(ctx, steps)
	if errors.Is(err, store.ErrUnknown) && len(fenced) > 0 {
		// It may still be committed. The next leader reads the outcome before it answers any node.
		r.Resign(fmt.Errorf("%s: %w", steps[0].What, err))
		return err
	}
	unfence()
	if err != nil {
		return err
	}
	for _, logged := range logs {
		if logged != nil {
			logged()
		}
	}
	return nil
}

// update takes the allocator's lock only if a step needs it.
func (r *Runner) update(ctx context.Context, steps []Step) (logs []func(), err error) {
	logs = make([]func(), len(steps))
	run := func(tx *store.Tx, reserving *placement.Txn) (err error) {
		for i, s := range steps {
			if s.Reserve != nil {
				logs[i], err = s.Reserve(reserving)
			} else {
				logs[i], err = s.Do(tx)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	if slices.ContainsFunc(steps, func(s Step) bool { return s.Reserve != nil }) {
		_, err = r.Allocator.Reserve(ctx, func(tx *placement.Txn) error { return run(tx.Tx, tx) })
	} else {
		_, err = r.Store.Update(ctx, func(tx *store.Tx) error { return run(tx, nil) })
	}
	return logs, err
}

// Soonest returns the earlier of two times, of which zero means never.
func Soonest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// Await returns the next snapshot after ch closed, when wake comes (zero: never), or nothing when ctx ends.
func Await(ctx context.Context, ch <-chan struct{}, wake, now time.Time) error {
	var timer <-chan time.Time
	if !wake.IsZero() {
		t := time.NewTimer(max(wake.Sub(now), time.Millisecond))
		defer t.Stop()
		timer = t.C
	}
	select {
	case <-ch:
	case <-timer:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
