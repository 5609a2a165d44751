package harness

import (
	"context"
	"math"
	"testing"
	"time"
)

// Check ends a test at an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Context ends a test's commands before the package's time-out does. It is still good in the clean-ups that are registered after it.
func Context(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	return ctx
}

// Run is [Cluster.Must] for the steps that a test is not about.
func (c *Cluster) Run(t testing.TB, ctx context.Context, args ...string) string {
	t.Helper()
	out, err := c.Must(ctx, args...)
	Check(t, err)
	return out
}

// Await waits until f has no objection, and ends the test if ctx ends first.
func Await(t testing.TB, ctx context.Context, what string, f func() error) {
	t.Helper()
	Check(t, Poll(ctx, what, math.MaxInt64, f))
}
