package rootcopy

import (
	"context"

	"golang.org/x/time/rate"
)

// Limiter is a token bucket that all streams of a transfer share: rate bytes per second, a tenth of a second's worth at once. nil lets
// everything through.
type Limiter struct{ bucket *rate.Limiter }

// NewLimiter makes one; 0 is no limit.
func NewLimiter(bytesPerSecond uint64) *Limiter {
	if bytesPerSecond == 0 {
		return nil
	}
	return &Limiter{rate.NewLimiter(rate.Limit(bytesPerSecond), int(max(bytesPerSecond/10, 256<<10)))}
}

// perByte is how many seconds a byte takes within the limit.
func (l *Limiter) perByte() float64 {
	if l == nil {
		return 0
	}
	return 1 / float64(l.bucket.Limit())
}

// Take waits until n bytes may go, which may be more than the bucket holds.
func (l *Limiter) Take(ctx context.Context, n int) error {
	for ; l != nil && n > 0; n -= l.bucket.Burst() {
		if err := l.bucket.WaitN(ctx, min(n, l.bucket.Burst())); err != nil {
			return err
		}
	}
	return nil
}
