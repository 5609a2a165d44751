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
	loose  spans          // unregistered, since the last moment at which no event was in flight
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

// arrived follows the event of a move, and tells whether its new place may have been unregistered since.
func (r *removals) arrived(start, end uint64) bool {
	maps.DeleteFunc(r.counts, func(block uint64, _ int) bool { return start/removalBlock <= block && block*removalBlock < end })
	return len(r.loose.within(start, end)) > 0
}
