package rootsync

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/zeebo/blake3"
)

// known is what the receiver has offered. It is not changed while a round is sent.
type known struct {
	hints   map[hint]struct{}
	digests map[basis.Digest]struct{}
}

// hint is what is cheap to compare.
type hint struct {
	size    uint32
	mtimeNs int64
}

// Offered tells the Sender what content the receiver has, in place of what it had offered before. That counts until a round is complete.
func (s *Sender) Offered(pieces []basis.Piece) {
	s.known = nil
	if len(pieces) == 0 {
		return
	}
	s.known = &known{hints: make(map[hint]struct{}, len(pieces)), digests: make(map[basis.Digest]struct{}, len(pieces))}
	for _, p := range pieces {
		s.known.hints[hint{p.Size, p.MtimeNs}] = struct{}{}
		s.known.digests[p.Digest] = struct{}{}
	}
}

// likely tells whether it is worth naming a piece of a file.
func (w *worker) likely(n *node, size int64) bool {
	if w.s.known == nil {
		return false
	}
	_, ok := w.s.known.hints[hint{uint32(size), n.meta.mtime.Nano()}]
	if !ok {
		_, ok = w.s.known.hints[hint{uint32(size), 0}]
	}
	return ok
}

// name returns the digest of a small file's content if the receiver has it.
func (w *worker) name(n *node, content []byte) []byte {
	if !w.likely(n, int64(len(content))) {
		return nil
	}
	d := basis.Sum(content)
	if _, ok := w.s.known.digests[d]; !ok {
		return nil
	}
	return d[:]
}

// namePart does that for a part of a large file of which the target has nothing yet, and notes its blocks in the index.
func (w *worker) namePart(f fstree.File, n *node, off, end int64) ([]byte, error) {
	if !w.likely(n, end-off) {
		return nil, nil
	}
	log := n.file.blockLog
	blocks := n.file.blocks(off, end)
	for _, b := range blocks {
		if b != zeros {
			return nil, nil
		}
	}
	if f.NextData(off, end) == end {
		return nil, nil
	}
	if w.buf == nil {
		w.buf = make([]byte, 1<<maxBlockLog)
	}
	hashes := make([]blockHash, 0, len(blocks))
	sum := blake3.New()
	for at := off; at < end; {
		p := w.buf[:min(int64(len(w.buf)), end-at)]
		if got, err := preadFull(f.FD, p, at); err != nil || got < len(p) {
			return nil, err // it shrank: who reads it next sees that, too
		}
		_, _ = sum.Write(p) // a hasher never fails
		for b := 0; b < len(p); b += 1 << log {
			hashes = append(hashes, w.s.hash(p[b:min(b+1<<log, len(p))]))
		}
		at += int64(len(p))
	}
	var d basis.Digest
	sum.Sum(d[:0])
	if _, ok := w.s.known.digests[d]; !ok {
		return nil, nil
	}
	copy(blocks, hashes)
	return d[:], nil
}

// namedPart sends a part by its name.
func (w *worker) namedPart(ctx context.Context, it *item, digest []byte, off, end int64) error {
	f := it.n.file
	w.p.add(w.r.entry(it.path(), &vzpb.TreeEntry{
		Action: vzpb.TreeAction_TREE_ACTION_WRITE, Extents: []uint64{uint64(off), uint64(end-off) * 2}, Known: digest, BlockLog: uint32(f.blockLog),
	}))
	w.p.changed = append(w.p.changed, change{file: f, from: off, to: end})
	w.r.reused.Add(uint64(end - off))
	w.s.meter.bytes.Add(uint64(end - off))
	atomic.StoreUint32(&it.wrote, 1)
	err := w.p.flush(ctx)
	if err != nil { // the index has what was not sent
		f.forget(off, end)
	}
	return err
}

// Offer lets the sender name what is in l instead of sending it, until the first round is complete. The Receiver closes l.
func (r *Receiver) Offer(l *basis.Library) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.basis = l
}

// Offered is what may be named now.
func (r *Receiver) Offered() []basis.Piece {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.basis.Pieces()
}

// endOffer is called with mu held.
func (r *Receiver) endOffer() error {
	l := r.basis
	r.basis = nil
	return l.Close()
}

// reuse takes the content of e from what is here already, in place of the batch's own: it returns that and its extents.
func (a *applier) reuse(e *vzpb.TreeEntry) (data []byte, list []uint64, err error) {
	if len(e.Known) != len(basis.Digest{}) || len(e.Extents) != 2 || e.Extents[1]&1 != 0 || e.Extents[1]>>1 > basis.PieceSize {
		return nil, nil, errors.New("content that is named wrongly")
	}
	a.r.mu.Lock()
	from := a.r.basis
	a.r.mu.Unlock()
	if size := int(e.Extents[1] >> 1); cap(a.buf) < size {
		wire.Recycle(a.buf)
		a.buf = wire.Buffer(size)
	}
	p := a.buf[:e.Extents[1]>>1]
	if err := from.Read(basis.Digest(e.Known), p); err != nil {
		return nil, nil, err
	}
	x := extents{data: p[:0]}
	x.split(0, p, false)
	if len(x.list) > 0 {
		x.list[0] += e.Extents[0]
	}
	return x.data, x.list, nil
}
