package rootsync

import (
	"context"
	"encoding/hex"
	"fmt"
	"sync"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/zeebo/blake3"
	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"
)

// Bounds of a batch: what the sender aims at, and what the receiver takes.
const (
	batchData    = 512 << 10 // bytes of content
	batchSize    = 1 << 20   // room for a payload: rarely too little
	batchEntries = 512
	batchMeta    = 1 << 20 // bytes of paths and attributes
	maxPayload   = 4 << 20
)

// Lane takes batches to the receiver, in order. Each is used by one goroutine at a time.
type Lane interface {
	// Send takes the payload over: see package wire.
	Send(ctx context.Context, b *vzpb.TreeBatch) error
}

// Sum names what was sent, or applied.
type Sum struct {
	Batches uint64 `json:"batches"`
	Bytes   uint64 `json:"bytes"`  // of payloads
	Digest  string `json:"digest"` // blake3 of the payloads' XXH3 digests in the order of their numbers, hex
}

// digests has one for each batch. Both sides keep them: what they have in common at the end is what the manifest says. The connection keeps
// others from changing a batch; these find what the agents themselves damage or lose, and XXH3 takes a tenth of blake3's time.
type digests struct {
	mu    sync.Mutex
	list  [][16]byte // number-1
	sizes []uint32
}

// set notes the digest of a batch. Numbers may come in any order, with gaps that are filled before anybody asks for the sum.
func (d *digests) set(seq uint64, payload []byte) {
	sum := xxh3.Hash128(payload).Bytes()
	d.mu.Lock()
	defer d.mu.Unlock()
	for uint64(len(d.list)) < seq {
		d.list, d.sizes = append(d.list, [16]byte{}), append(d.sizes, 0)
	}
	d.list[seq-1], d.sizes[seq-1] = sum, uint32(len(payload))
}

// truncate forgets all behind the first n.
func (d *digests) truncate(n uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n < uint64(len(d.list)) {
		d.list, d.sizes = d.list[:n], d.sizes[:n]
	}
}

// sum is that of the first n batches.
func (d *digests) sum(n uint64) Sum {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := Sum{Batches: min(n, uint64(len(d.list)))}
	h := blake3.New()
	for i := range s.Batches {
		_, _ = h.Write(d.list[i][:]) // a hasher never fails
		s.Bytes += uint64(d.sizes[i])
	}
	s.Digest = hex.EncodeToString(h.Sum(nil))
	return s
}

// packer collects entries and sends them in batches over one lane.
type packer struct {
	s    *Sender
	lane Lane
	// after is the batch that must have been applied before these; with serial it is always the one before.
	after  uint64
	serial bool

	data    []byte
	entries vzpb.TreeEntries
	meta    int     // about how many bytes they take
	done    []*node // complete with this batch
	changed []change
	last    uint64
}

// change is something to take back in the index when the batch that carries it gets lost.
type change struct {
	seq      uint64
	file     *file // its blocks from the byte from to to are as the index says
	from, to int64
	begun    *node
	deleted  *fstree.Path // this name is gone
}

// room flushes if n more bytes of content would make the batch too large.
func (p *packer) room(ctx context.Context, n int) error {
	if len(p.entries.Entries) > 0 && (len(p.data)+n > batchData || len(p.entries.Entries) >= batchEntries || p.meta > batchMeta) {
		return p.flush(ctx)
	}
	return nil
}

// grow makes room for n more bytes in the buffer.
func (p *packer) grow(n int) {
	if cap(p.data)-len(p.data) >= n {
		return
	}
	next := append(wire.Buffer(max(2*cap(p.data), len(p.data)+n, batchSize))[:0], p.data...)
	wire.Recycle(p.data)
	p.data = next
}

func (p *packer) add(e *vzpb.TreeEntry) {
	p.entries.Entries = append(p.entries.Entries, e)
	p.meta += len(e.Path) + len(e.Link)
	for _, x := range e.Xattrs {
		p.meta += len(x.Name) + len(x.RawName) + len(x.Value)
	}
}

func (p *packer) flush(ctx context.Context) error {
	if len(p.entries.Entries) == 0 {
		for _, n := range p.done { // nothing had to be said about them
			n.seq = max(p.last, 1)
		}
		p.done = p.done[:0]
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	size := len(p.data)
	p.grow(1) // of a batch without content, too
	payload, err := proto.MarshalOptions{}.MarshalAppend(p.data, &p.entries)
	if err != nil {
		return fmt.Errorf("encode a batch: %w", err)
	}
	b := &vzpb.TreeBatch{Size: uint32(len(payload)), DataSize: uint32(size), Payload: payload}
	b.Seq = p.s.number(p.done, p.changed)
	b.After = p.after
	if p.serial {
		b.After = b.Seq - 1
	}
	p.last = b.Seq
	p.s.sums.set(b.Seq, payload)
	err = p.lane.Send(ctx, b)
	clear(p.entries.Entries)
	p.meta = 0
	p.data, p.entries.Entries, p.done, p.changed = nil, p.entries.Entries[:0], p.done[:0], p.changed[:0]
	return err
}

// number gives a batch its number and notes it with what the batch carries.
func (s *Sender) number(done []*node, changed []change) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	for _, n := range done {
		n.seq = s.seq
		if n.born == 0 {
			n.born = s.seq
		}
		if n.file != nil && n.file.brought == 0 {
			n.file.brought = s.seq
		}
	}
	for _, c := range changed {
		c.seq = s.seq
		if c.begun != nil {
			c.begun.born = s.seq
		}
		s.changed = append(s.changed, c)
	}
	return s.seq
}
