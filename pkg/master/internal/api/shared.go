package api

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/turn"
)

// shared lets callers share one result for nine times as long as it took to make, up to maxAge. They must not change it.
type shared[T any] struct {
	turn   turn.Turn
	result T
	until  time.Time
}

func (s *shared[T]) get(ctx context.Context, maxAge time.Duration, work func() T) (result T, err error) {
	if err := s.turn.LockContext(ctx); err != nil {
		return result, err
	}
	defer s.turn.Unlock()
	if begin := time.Now(); !begin.Before(s.until) {
		fresh := work()
		if err := ctx.Err(); err != nil { // it may be incomplete
			return result, err
		}
		s.result, s.until = fresh, time.Now().Add(min(9*time.Since(begin), maxAge))
	}
	return s.result, nil
}
