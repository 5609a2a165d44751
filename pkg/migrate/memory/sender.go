package memory

import (
	"context"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Lane is one stream to the target. Its batches are sent one at a time.
type Lane interface {
	SendMemory(ctx context.Context, b *vzpb.MemoryBatch) error
}

// Round is one round on the source's side. Its methods may be called side by side, but for those of one lane.
type Round struct {
	Number uint32
	Lanes  []Lane
	Left   *Left // not nil: pages that can come later are noted here instead
	// Originals is for the builders of all lanes; nil: duplicates are sent.
	Originals *Originals
	// Total is how many pages the round has to read, and Done how many it has: for whoever watches meanwhile.
	Total, Done atomic.Uint64

	sum Sum
}

// Send sends what the builder has, if anything, over a lane.
func (r *Round) Send(ctx context.Context, lane int, b *Builder) error {
	if b.Pages() == 0 {
		return nil
	}
	batch := b.Take(r.Number)
	r.sum.Add(batch)
	return r.Lanes[lane].SendMemory(ctx, batch)
}

// End tells the target what it has to have when the round is over: after the last Send.
func (r *Round) End() *vzpb.MemoryRoundEnd { return r.sum.End(r.Number) }

// Sent is what a round, or several, have sent.
type Sent struct {
	Pages  uint64 // zeros included
	Bytes  uint64 // of those pages, before compression
	Elided uint64 // the part of Bytes that was only named: zeros and duplicates
	// What the freeze will have to do with memory even if nothing changes in it any more, in bytes:
	FileBytes     uint64 // files in memory and System V segments that the target cannot fill beforehand: compared, and put into their place
	SharedBytes   uint64 // anonymous shared memory and memfds: compared
	ComparedBytes uint64 // files and System V segments that are filled beforehand, but whose writes are not tracked
	DumpBytes     uint64 // private memory that nobody watches, or that is locked: dumped
}

// Source copies the memory of a running container. The engine has it; the migration says when.
type Source interface {
	// Copy sends what has changed since what was last [Source.Confirm]ed. The container runs.
	Copy(ctx context.Context, r *Round) (Sent, error)
	// Confirm is called when the target has everything that Copy has sent.
	Confirm()
	// Forget is called when the target has lost everything: all is to be sent again.
	Forget()
	// Close lets go of the container's processes.
	Close()
}
