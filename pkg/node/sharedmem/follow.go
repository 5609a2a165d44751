package sharedmem

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
)

// follower is the goroutine that owns the segments until it is stopped.
type follower struct {
	cancel context.CancelFunc // nil: there is none
	await  chan chan struct{} // it closes what it receives when it has caught up
	ended  chan struct{}
}

// Follow makes the segments that come into a store, and keeps them up to date, until [Segments.Stop].
func Follow(store *pagestore.Store, cfg Config) *Segments {
	s := newSegments(store, cfg)
	ctx, cancel := context.WithCancel(context.Background())
	s.follower = follower{cancel, make(chan chan struct{}), make(chan struct{})}
	go func() {
		defer close(s.ended)
		if err := s.follow(ctx); ctx.Err() == nil && cfg.Failed != nil {
			cfg.Failed(err)
		}
	}()
	return s
}

func (s *Segments) follow(ctx context.Context) error {
	const pause = 25 * time.Millisecond
	// An allocator is a process. It is started for a good portion, or for the rest when the freeze is near.
	for least := uint64(mostAtOnce / 8); ; {
		var done chan struct{}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case done = <-s.await:
			least = 1
		case <-time.After(pause):
		}
		if err := s.catchUp(ctx, least); err != nil {
			return err
		}
		if done != nil {
			least = FewPages + 1
			close(done)
		}
	}
}

// Await waits until what the store has now is in place, or ctx ends.
func (s *Segments) Await(ctx context.Context) {
	if s == nil || s.cancel == nil {
		return
	}
	done := make(chan struct{})
	for ask := s.await; ; ask = nil {
		select {
		case ask <- done:
			continue
		case <-done:
		case <-s.ended:
		case <-ctx.Done():
		}
		return
	}
}

// Stop ends the following. [Config].Create is not called any more.
func (s *Segments) Stop() {
	if s != nil && s.cancel != nil {
		s.cancel()
		<-s.ended
	}
}

const (
	mostAtOnce  = 1 << 16 // pages for one allocator
	filesAtOnce = 800     // and files, below the usual limit of 1024 descriptors
)

// catchUp charges new pages, if there are at least so many, and writes what has changed.
func (s *Segments) catchUp(ctx context.Context, least uint64) (err error) {
	for more := true; more && err == nil; {
		more, err = s.advance(ctx, least)
	}
	return err
}

// advance is a step of catchUp.
func (s *Segments) advance(ctx context.Context, least uint64) (more bool, err error) {
	s.match()
	var parts []Part
	fresh, sum := map[*segment]*memory.Pages{}, uint64(0)
	room := sync.OnceValue(s.room)
	for id, g := range s.all {
		if version := s.store.SegmentVersion(id); version != g.counted {
			g.counted, g.come = version, s.store.SegmentPages(id)
		}
		if g.come.Len() == g.has.Only.Len() {
			continue
		}
		pages := &memory.Pages{}
		for first, n := range g.come.Except(g.has.Only) {
			n = min(n, min(mostAtOnce, room())-sum)
			pages.Add(first, n)
			g.ordered.Add(first, n)
			sum += n
		}
		if pages.Len() > 0 {
			fresh[g], parts = pages, append(parts, Part{g.f, pages.Runs()})
		}
		if more = sum == mostAtOnce || len(parts) == filesAtOnce; more {
			break
		}
	}
	if more || sum >= least {
		if err := Charge(ctx, parts, s.cfg.Cgroup, s.cfg.Command); err != nil {
			return false, err
		}
		for g, pages := range fresh {
			g.charged(pages)
		}
	}
	for _, g := range s.all {
		if err := g.update(s.store); err != nil {
			s.fail(g.about, err)
		}
	}
	return more, ctx.Err()
}

// match makes the segments that the container has now, and drops the others.
func (s *Segments) match() {
	listed, memfds := s.store.Listed(), s.memfdsFit()
	for _, id := range s.store.Segments() {
		about := listed[id]
		if listed == nil && s.store.SegmentName(id) != "" { // the source's agent is of an older release
			about = memory.Segment{ID: id, Kind: memory.MemfdSegment}
		}
		wanted := about.Kind != memory.OtherSegment && s.cfg.Create != nil
		if about.Kind == memory.MemfdSegment {
			wanted = memfds && s.store.SegmentName(id) != ""
		}
		if g := s.all[id]; g != nil && (g.about != about || !wanted) {
			s.drop(g)
		}
		if s.all[id] != nil || !wanted || s.failed[about] {
			continue
		}
		if g, err := s.create(about); err != nil {
			s.fail(about, err)
		} else {
			s.all[id] = g
		}
	}
}

func (s *Segments) fail(about memory.Segment, err error) {
	if g := s.all[about.ID]; g != nil {
		s.drop(g)
	}
	if s.failed[about] = true; s.cfg.Failed != nil {
		s.cfg.Failed(fmt.Errorf("segment %#x: %w", about.ID, err))
	}
}

// memfdsFit tells whether the cgroup has room for them twice: CRIU may want none, and make its own beside them.
func (s *Segments) memfdsFit() bool {
	sum := uint64(0)
	for _, id := range s.store.Segments() {
		if s.store.SegmentName(id) != "" {
			sum += s.store.SegmentBytes(id)
		}
	}
	return s.cfg.Limit <= 0 || 2*sum <= uint64(s.cfg.Limit)
}

// room is how many more pages may be charged. The store still has pages that the container has freed, so all of it need not fit. A waiting CRIU and the
// processes' prefilled memory come first.
func (s *Segments) room() uint64 {
	if s.cfg.Limit <= 0 {
		return math.MaxUint64
	}
	const forCRIU = 16 << 20 / memory.PageSize
	_, private := s.store.Private()
	limit, used := uint64(s.cfg.Limit)/memory.PageSize, forCRIU+private+private/16
	for _, g := range s.all {
		used += g.has.Only.Len()
	}
	limit -= limit / 16
	return limit - min(limit, used)
}
