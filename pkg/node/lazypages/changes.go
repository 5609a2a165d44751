package lazypages

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// The kernel tells of a move when it is done, and in no order among threads: one may have moved into the place that another has left, before that one's
// event comes. When the move's event has been read, its thread sends an unmapping of the old place, and returns when that is read too. Until then the
// program does not know the new place, so whatever is said of that is about its former mapping.
//
// No page can be put while an event is in flight. So from a move of missing pages on, events are held until none is, and then put in order.
//
// With MREMAP_DONTUNMAP the thread returns at once, and may use the new place and then unmap the old one. The events are the same. So once the new
// place is spoken of, an unmapping ends a move only if its thread was seen still in the call.

// change is an event that changes which pages are missing where.
type change struct {
	event uint8
	args  [3]uint64

	read int // its number. Events of one call need not be concurrent: the kernel lets each thread go on at once
	// Of a move: the event that has let its thread return. 0 if none has, as with MREMAP_DONTUNMAP.
	returned int
	// Of a move: a later event concerns its new place; its thread was seen to wait for the unmapping of the old one.
	contested, waits bool
}

func (c *change) doubtful() bool { return c.contested && !c.waits }

// concerns tells whether the event is about any of a range.
func (c *change) concerns(start, end uint64) bool {
	overlaps := func(from, to uint64) bool { return from < end && start < to }
	if c.event != uffd.EventRemap {
		return overlaps(c.args[0], c.args[1])
	}
	return overlaps(c.args[0], c.args[0]+c.args[2]) || overlaps(c.args[1], c.args[1]+c.args[2])
}

// changes is the events since the last moment at which none was in flight.
type changes struct {
	reads int
	held  []*change
	open  []*change // moves whose unmapping has not come
}

// add takes the next event. It returns false for one that is to be applied at once. missing: it is a move from or to missing pages.
func (c *changes) add(event uint8, args [3]uint64, missing bool) bool {
	c.reads++
	if event == uffd.EventUnmap && c.ends(args[0], args[1]) {
		return true
	}
	e := &change{event: event, args: args, read: c.reads}
	for _, m := range c.open {
		m.contested = m.contested || e.concerns(m.args[1], m.args[1]+m.args[2])
	}
	if event == uffd.EventRemap {
		c.open = append(c.open, e)
	}
	if missing || len(c.held) > 0 {
		c.held = append(c.held, e)
		return true
	}
	return event == uffd.EventRemap // it concerns nothing
}

// doubtful tells whether the next event cannot be understood without [changes.see].
func (c *changes) doubtful() bool { return slices.ContainsFunc(c.open, (*change).doubtful) }

// see takes the old places of the moves whose threads are in the call.
func (c *changes) see(leaving []uint64) {
	for _, m := range c.open {
		m.waits = m.waits || slices.Contains(leaving, m.args[0])
	}
}

// ends takes an unmapping as the end of a move. If several have left that place, each may be the one that returns.
func (c *changes) ends(start, end uint64) bool {
	found := -1
	for i, m := range c.open {
		if m.args[0] == start && m.args[0]+m.args[2] == end && !m.doubtful() {
			found, m.returned = i, cmp.Or(m.returned, c.reads)
		}
	}
	if found >= 0 {
		c.open = slices.Delete(c.open, found, found+1)
	}
	return found >= 0
}

// release returns the held events in order. Each move becomes two: out of the address space, and into its new place when its thread returned.
func (c *changes) release() []change {
	var all, arrivals []change
	outside := uint64(1) << 62
	for _, e := range c.held {
		if e.event != uffd.EventRemap {
			all = append(all, *e)
			continue
		}
		from, to, length := e.args[0], e.args[1], e.args[2]
		all = append(all, change{event: e.event, args: [3]uint64{from, outside, length}, read: e.read})
		arrivals = append(arrivals, change{event: e.event, args: [3]uint64{outside, to, length}, read: max(e.read, e.returned)})
		outside += length
	}
	c.held, all = nil, append(all, arrivals...)
	slices.SortStableFunc(all, func(a, b change) int { return a.read - b.read })
	return all
}
