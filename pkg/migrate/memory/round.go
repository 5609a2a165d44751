package memory

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/zeebo/xxh3"
)

// Sum names the batches of a round, in whatever order they were counted. The streams are authenticated; this finds what was lost or damaged
// at the ends.
type Sum struct {
	mu      sync.Mutex
	batches uint64
	pages   uint64
	digest  xxh3.Uint128 // sum of the batches' own
}

// Add counts a batch that is not compressed yet.
func (s *Sum) Add(b *vzpb.MemoryBatch) { s.add(b, b.Payload) }

func (s *Sum) add(b *vzpb.MemoryBatch, payload []byte) {
	var names []byte
	pages := uint64(0)
	for _, p := range b.Pages {
		kind := uint64(0)
		if p.Shared {
			kind = 1
		}
		names = append(binary.AppendUvarint(binary.AppendUvarint(names, kind), p.Id), p.Name...)
		for i, r := range p.Runs {
			names = binary.AppendUvarint(names, r)
			if i%2 == 1 {
				pages += r >> 1
			}
		}
	}
	for _, d := range b.Duplicates {
		for _, n := range []uint64{d.Id, d.First, d.Pages, d.OfId, d.OfFirst, d.Digest} {
			names = binary.AppendUvarint(names, n)
		}
		pages += d.Pages
	}
	h := xxh3.Hash128Seed(payload, xxh3.Hash(names))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batches++
	s.pages += pages
	s.digest.Lo += h.Lo
	s.digest.Hi += h.Hi
}

// End says what has been counted, and begins anew.
func (s *Sum) End(round uint32) *vzpb.MemoryRoundEnd {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, s.digest.Hi), s.digest.Lo)
	e := &vzpb.MemoryRoundEnd{Round: round, Batches: s.batches, Pages: s.pages, Digest: d}
	s.batches, s.pages, s.digest = 0, 0, xxh3.Uint128{}
	return e
}

// Store keeps pages; a later one takes the place of an earlier one. Put is called side by side, and must copy what it keeps.
type Store interface {
	Put(r Run) error
}

// Receiver puts the pages of a round's batches into a store.
type Receiver struct {
	store Store
	z     *zstd.Decoder

	mu      sync.Mutex
	round   uint32
	done    uint32 // the last complete one
	sum     *Sum
	later   []*vzpb.MemoryDuplicate // to be made at the end of the round
	changed chan struct{}           // closed when sum has changed
}

// NewReceiver returns a receiver for one attempt. Close it.
func NewReceiver(s Store) (*Receiver, error) {
	z, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(BatchPages*PageSize), zstd.WithDecoderConcurrency(0))
	if err != nil {
		return nil, err
	}
	return &Receiver{store: s, z: z, sum: &Sum{}, changed: make(chan struct{})}, nil
}

// Close frees what decompressing needs.
func (r *Receiver) Close() { r.z.Close() }

// Complete is the last round that is complete; 0: none.
func (r *Receiver) Complete() uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done
}

// Apply puts the pages of a batch into the store. It may be called from several streams. The batch's payload is used up.
func (r *Receiver) Apply(b *vzpb.MemoryBatch) error {
	runs, payload, err := decode(b, r.z)
	if err != nil {
		return err
	}
	defer func() {
		wire.Recycle(payload)
		if b.Compression != vzpb.TreeCompression_TREE_COMPRESSION_NONE {
			wire.Recycle(b.Payload)
		}
		b.Payload = nil
	}()
	r.mu.Lock()
	if b.Round > r.round { // the sender has given up the earlier one, or it is complete
		r.round, r.sum, r.later = b.Round, &Sum{}, nil
	}
	round, sum, fits := r.round, r.sum, len(r.later)+len(b.Duplicates) <= maxDuplicates
	if b.Round == round && fits {
		r.later = append(r.later, b.Duplicates...)
	}
	r.mu.Unlock()
	if b.Round < round {
		return fmt.Errorf("memory of round %d in round %d", b.Round, round)
	}
	if !fits {
		return errors.New("a round of memory with too many duplicates")
	}
	if l, ok := r.store.(SegmentLister); ok && b.Segments != nil {
		l.List(decodeSegments(b.Segments))
	}
	for _, run := range runs {
		if err := r.store.Put(run); err != nil {
			return fmt.Errorf("store memory: %w", err)
		}
	}
	sum.add(b, payload)
	r.mu.Lock()
	close(r.changed)
	r.changed = make(chan struct{})
	r.mu.Unlock()
	return nil
}

// End waits until the store has everything of the round, and compares it with what was sent.
func (r *Receiver) End(ctx context.Context, e *vzpb.MemoryRoundEnd) error {
	for {
		r.mu.Lock()
		if e.Round > r.round { // it was empty, or its batches are still on their way
			r.round, r.sum, r.later = e.Round, &Sum{}, nil
		}
		round, sum, changed := r.round, r.sum, r.changed
		r.mu.Unlock()
		if e.Round < round {
			return fmt.Errorf("the end of round %d of memory in round %d", e.Round, round)
		}
		if sum.complete(e) {
			got := sum.End(e.Round)
			if got.Batches != e.Batches || got.Pages != e.Pages || string(got.Digest) != string(e.Digest) {
				return errors.New("memory differs from what was sent")
			}
			return r.finish(ctx, e.Round)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// finish completes a round of which all batches have come.
func (r *Receiver) finish(ctx context.Context, round uint32) error {
	r.mu.Lock()
	later := r.later
	r.later = nil
	r.mu.Unlock()
	if err := r.duplicate(ctx, later); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done = round
	return nil
}

func (s *Sum) complete(e *vzpb.MemoryRoundEnd) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.batches >= e.Batches
}
