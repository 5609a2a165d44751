// Package wait bounds waiting: by a context, or to no time at all.
package wait

import (
	"context"
	"iter"
	"time"
)

// Sleep returns after d, or with the context's error when that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// ForInterrupt gives ctx a moment to end after a child process has failed. Ctrl-C reaches the whole process group, and the child's end can be
// seen before the signal has cancelled ctx.
func ForInterrupt(ctx context.Context) {
	_ = Sleep(ctx, 500*time.Millisecond) // the caller asks ctx
}

// Ticks yields once in each period until ctx ends. Ticks that come while the loop's body runs count as one.
func Ticks(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		tick := time.NewTicker(period)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-tick.C:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// TrySend sends v, or drops it if that would block.
func TrySend[T any](ch chan<- T, v T) {
	select {
	case ch <- v:
	default:
	}
}

// Grace is how long work has to notice that its context has ended, before others go on without it.
const Grace = time.Second

// OrLeave returns what f returns. If f still runs when [Grace] has passed since the end of ctx, it returns the cause of that end and leaves f
// behind: a system call may never return. So f must own what it writes to, or hold a lock.
func OrLeave[T any](ctx context.Context, f func() (T, error)) (none T, _ error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := f()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
	}
	select {
	case r := <-done:
		return r.value, r.err
	case <-time.After(Grace):
		return none, context.Cause(ctx)
	}
}

// DoOrLeave is [OrLeave] for a function without a value.
func DoOrLeave(ctx context.Context, f func() error) error {
	_, err := OrLeave(ctx, func() (struct{}, error) { return struct{}{}, f() })
	return err
}
