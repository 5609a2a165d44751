// Package events derives a bounded stream of events from the changes of the records.
//
// Every master keeps its own buffer in memory, indexed by store revision, so a reader can resume on a new leader and no event costs
// a write. A state that is overwritten before the master looks at it produces no event.
package events

import (
	"context"
	"sort"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Capacity is how many events a master keeps.
const Capacity = 10000

// Buffer holds the newest events in the order of their indexes.
type Buffer struct {
	mu      sync.Mutex
	events  []cluster.Event
	floor   uint64    // events up to this index may be missing
	rev     store.Rev // everything up to it has been added
	changed chan struct{}
}

// NewBuffer returns an empty buffer.
func NewBuffer() *Buffer { return &Buffer{changed: make(chan struct{})} }

// Follow fills the buffer from s until ctx or the store ends.
func (b *Buffer) Follow(ctx context.Context, s *store.Store) {
	old, err := s.Wait(ctx, 0)
	if err != nil {
		return
	}
	b.mu.Lock()
	b.floor = uint64(old.Rev())
	b.mu.Unlock()
	for st := old; err == nil; st, err = s.Wait(ctx, old.Rev()) {
		b.add(st.Rev(), between(old, st, time.Now().UTC()))
		old = st
	}
}

func (b *Buffer) add(rev store.Rev, events []cluster.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.events, b.rev = append(b.events, events...), rev
	if over := len(b.events) - Capacity; over > 0 {
		b.floor, b.events = b.events[over-1].Index, b.events[over:]
	}
	close(b.changed)
	b.changed = make(chan struct{})
}

// Page is the result of [Buffer.After].
type Page struct {
	Events  []cluster.Event // must not be modified
	More    bool            // newer events are buffered
	Gap     bool            // events after the given index were dropped
	Rev     store.Rev       // how far the buffer has followed the store
	Changed <-chan struct{} // closed when Rev has advanced
}

// After returns about limit events with a higher index. It never splits events that share an index.
func (b *Buffer) After(index uint64, limit int) Page {
	b.mu.Lock()
	defer b.mu.Unlock()
	rest := b.events[sort.Search(len(b.events), func(i int) bool { return b.events[i].Index > index }):]
	n := min(limit, len(rest))
	for n < len(rest) && rest[n].Index == rest[n-1].Index {
		n++
	}
	return Page{Events: rest[:n:n], More: n < len(rest), Gap: index > 0 && index < b.floor, Rev: b.rev, Changed: b.changed}
}
