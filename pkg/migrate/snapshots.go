package migrate

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// sendSnapshots runs before the first round, so that the target has the container's snapshots before anybody votes.
func (s *Source) sendSnapshots(ctx context.Context, a Assignment) error {
	if s.cfg.SendSnapshots == nil || s.out != nil {
		return nil
	}
	c := s.attempt.Container
	total := c.Suspended.Bytes
	for _, snap := range c.Snapshots {
		total += snap.Bytes
	}
	var done uint64
	return s.cfg.SendSnapshots(ctx, c, a, func(n int) {
		done += uint64(n)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.snapshots = &vzpb.Progress{What: "snapshots", DoneBytes: done, TotalBytes: max(total, done)}
	})
}

// snapshotProgress is progress before the first round. Called with mu held.
func (s *Source) snapshotProgress() (p *vzpb.Progress, advancing bool) {
	if s.snapshots == nil {
		return nil, false
	}
	return s.snapshots, s.way.made([3]uint64{s.snapshots.DoneBytes}, time.Now())
}
