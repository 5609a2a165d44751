package lazypages

import (
	"errors"
	"maps"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// The kernel takes no page while a process is giving registered memory back (MADV_DONTNEED), so threads that never cease would keep all others waiting.
// Such memory is unregistered, but only as a last resort. That splits its mapping, and the process runs meanwhile: it may have moved other memory
// there, whose missing pages then read as zeros.
const (
	removalBlock = 2 << 20
	mostRemovals = 1024 // in one block: twice what it takes to give it back page by page
)

var errUnregistered = errors.New("the process has moved memory with missing pages to where it was giving memory back, and they may have been read as zeros")

// removals is what a space has to know of memory that was given back. Its lock is [space.use].
type removals struct {
	counts map[uint64]int // by block
	loose  spans          // unregistered, maybe after a move whose event has not been read
}

// note follows the event of a removal.
func (r *removals) note(fd uffd.FD, start, end uint64) {
	if r.counts == nil {
		r.counts = map[uint64]int{}
	}
	if r.counts[start/removalBlock]++; r.counts[start/removalBlock] > mostRemovals {
		_ = fd.Unregister(start, end) // if it stays, its faults come here
		r.loose.remove(start, end)
		r.loose.add(span{start: start, end: end})
	}
}

// settle is called between reads. If no mapping is changing now, each later move brings its registration along.
func (r *removals) settle(fd uffd.FD) {
	if len(r.loose) > 0 && !fd.Changing() {
		r.loose = nil
	}
}

// arrived follows the event of a move, and fails if that may have cost one of the missing pages.
func (r *removals) arrived(start, end uint64, missing ...spans) error {
	maps.DeleteFunc(r.counts, func(block uint64, _ int) bool { return start/removalBlock <= block && block*removalBlock < end })
	for _, loose := range r.loose.within(start, end) {
		for _, m := range missing {
			if len(m.within(loose.start, loose.end)) > 0 {
				return errUnregistered
			}
		}
	}
	return nil
}
