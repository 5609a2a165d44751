package sandbox

import (
	"context"
	"sync"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sync/semaphore"
)

// A backup or a round of replication freezes a container for a moment. Those pauses take turns, and nobody fails for meeting one.

const (
	allPauseSlots = 1 << 30
	// pausePatience is after how long a pause is reported as what it is: a frozen container.
	pausePatience = 30 * time.Second
)

func (h *Host) pauseSlots(ctx context.Context, ctid string, n int64) (end func(), err error) {
	stored, _ := h.pauses.LoadOrStore(ctid, semaphore.NewWeighted(allPauseSlots))
	slots := stored.(*semaphore.Weighted)
	if err := slots.Acquire(ctx, n); err != nil {
		return func() {}, err
	}
	return sync.OnceFunc(func() { slots.Release(n) }), nil
}

// Pausing waits until the caller may freeze a container.
func (h *Host) Pausing(ctx context.Context, ctid string) (end func(), err error) {
	return h.pauseSlots(ctx, ctid, allPauseSlots)
}

// Unpaused waits for the end of a pause, and holds the next one back until end is first called.
func (h *Host) Unpaused(ctx context.Context, ctid string) (end func()) {
	ctx, cancel := context.WithTimeout(ctx, pausePatience)
	defer cancel()
	end, _ = h.pauseSlots(ctx, ctid, 1)
	return end
}

// Status is the state that a container has between such pauses.
func (h *Host) Status(ctx context.Context, ctid string) (libcontainer.Status, error) {
	defer h.Unpaused(ctx, ctid)()
	_, st, _, err := h.Running(ctid)
	return st, err
}
