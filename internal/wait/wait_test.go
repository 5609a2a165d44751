package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOrLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("aborted")
		for takes, want := range map[time.Duration]error{0: nil, time.Minute + Grace - 1: nil, time.Minute + Grace + 1: cause} {
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, cause)
			n, err := OrLeave(ctx, func() (int, error) { time.Sleep(takes); return 7, nil })
			if cancel(); !errors.Is(err, want) || (n == 7) != (want == nil) {
				t.Errorf("after %v: %d, %v", takes, n, err)
			}
		}
		time.Sleep(time.Hour)
	})
}
