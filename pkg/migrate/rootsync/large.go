package rootsync

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	readSize   = 256 << 10
	maxExtents = 4096 // of one entry
)

// begin makes the target ready for the parts of a large file, and finds those that have to be compared.
func (w *worker) begin(ctx context.Context, it *item) error {
	n, s := it.n, w.s
	if n.file == nil {
		e := &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_BEGIN, Inode: s.inodeOf(n), Size: uint64(n.meta.size)}
		f := &file{blockLog: s.blockLogFor(n.meta.size)}
		if err := w.r.announce(ctx, w.p, it.path(), e); err != nil {
			return err
		}
		n.has(f)
		w.p.changed = append(w.p.changed, change{begun: n})
	}
	if f := n.file; f.blockLog == 0 { // it was small
		f.blockLog = s.blockLogFor(n.meta.size)
		s.cover(f, inlineMax)
		f.forget(0, inlineMax)
	}
	n.file.resize(n.meta.size)
	return w.findParts(it)
}

// findParts lists the parts in which the file or its copy has data. What is written to others from now on is a change for the next round.
func (w *worker) findParts(it *item) error {
	f, size := it.n.file, it.n.meta.size
	opened, st, here, err := w.open(it)
	if err != nil || !here {
		if it.skip = true; err == nil {
			w.s.forgetLast(f)
			err = w.r.left(it)
		}
		return err
	}
	defer opened.Close()
	w.r.seal(it.n, opened.FD)
	w.s.findUnchanged(it, opened.FD)
	for number := range f.parts {
		if number*partSize < size {
			it.parts = append(it.parts, number*partSize)
		}
	}
	for off := int64(0); off < size; off += min(partSize, size-off) {
		if f.parts[off/partSize] != nil {
			continue
		}
		if off = opened.NextData(off, size); off < size {
			if off -= off % partSize; f.parts[off/partSize] == nil {
				it.parts = append(it.parts, off)
			}
		}
	}
	slices.Sort(it.parts)
	holes := size
	it.parts = slices.DeleteFunc(it.parts, func(off int64) bool {
		length := min(partSize, size-off)
		if w.s.cover(f, off+length); it.has(off, off+length) {
			return true
		}
		holes -= length
		return false
	})
	w.s.meter.bytes.Add(uint64(holes))
	w.postpone(it, opened, st)
	return nil
}

// finish sends the size and metadata of a large file.
func (w *worker) finish(ctx context.Context, it *item) error {
	n := it.n
	f, here, err := w.take(it)
	if err != nil {
		return err
	}
	if !here {
		w.s.forgetLast(n.file)
		return w.r.left(it)
	}
	defer f.Close()
	n.file.mark = it.mark
	if n.same && atomic.LoadUint32(&it.wrote) == 0 {
		w.s.meter.files.Add(1)
		return nil
	}
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	e, err := w.fileEntry(it, f)
	if err != nil {
		return err
	}
	e.BlockLog = uint32(n.file.blockLog)
	w.finished(it, e, 0)
	if n.meta.size != n.file.size {
		// It grew or shrank while it was sent: what was read is there, the rest comes with the next round. Where it grew the target may still
		// have what was there before it shrank.
		n.file.resize(min(n.file.size, n.meta.size))
		w.s.forgetLast(n.file)
		n.file.resize(n.meta.size)
		return w.r.left(it)
	}
	return nil
}

// part sends what differs in a part of a large file.
func (w *worker) part(ctx context.Context, it *item, off, end int64) (err error) {
	f := it.n.file
	opened, _, here, err := w.open(it)
	if err != nil {
		return err
	}
	if !here {
		f.forget(off, end)
		return w.r.left(it)
	}
	defer opened.Close()
	if err := w.p.flush(ctx); err != nil { // parts fill batches of their own
		return err
	}
	if digest, err := w.namePart(opened, it.n, off, end); err != nil {
		return err
	} else if digest != nil {
		return w.namedPart(ctx, it, digest, off, end)
	}
	step := max(readSize, int64(1)<<f.blockLog)
	w.p.grow(batchData + int(step))
	x, first := extents{data: w.p.data}, off
	defer func() {
		if err != nil && first < end { // the index has what was not sent
			f.forget(first, end)
		}
	}()
	send := func(next int64) error {
		w.p.data = x.data
		if len(x.list) > 0 {
			w.p.add(w.r.entry(it.path(), &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_WRITE, Extents: x.list, BlockLog: uint32(f.blockLog)}))
			w.p.changed = append(w.p.changed, change{file: f, from: first, to: next})
			w.r.bytes.Add(uint64(len(x.data)))
			atomic.StoreUint32(&it.wrote, 1)
		}
		if err := w.p.flush(ctx); err != nil {
			return err
		}
		w.p.grow(batchData + int(step))
		x, first = extents{data: w.p.data}, next
		return nil
	}
	for off < end {
		want := min(step, end-off)
		if it.has(off, off+want) {
			off += want
			w.s.meter.bytes.Add(uint64(want))
			continue
		}
		content := x.data[len(x.data):][:want] // what is sent stays there
		hole := opened.NextData(off, off+want) == off+want
		if !hole {
			got, err := preadFull(opened.FD, content, off)
			if err != nil {
				return err
			}
			if int64(got) < want { // it shrank
				f.forget(off, end)
				if err := send(off); err != nil {
					return err
				}
				return w.r.left(it)
			}
		}
		w.compare(f, &x, off, content, hole)
		off += want
		w.s.meter.bytes.Add(uint64(want))
		if len(x.data) >= batchData || len(x.list) >= maxExtents {
			if err := send(off); err != nil {
				return err
			}
		}
	}
	return send(end)
}

// compare adds the blocks of the content at off that the target has differently. Of a hole, content has only the length.
func (w *worker) compare(f *file, x *extents, off int64, content []byte, hole bool) {
	blocks := f.blocks(off, off+int64(len(content)))
	for i, had := range blocks {
		at := i << f.blockLog
		p := content[at:min(at+1<<f.blockLog, len(content))]
		if blocks[i] = zeros; !hole {
			blocks[i] = w.s.hash(p)
		}
		switch blocks[i] {
		case had:
		case zeros:
			x.add(off+int64(at), p, true)
		default:
			x.split(off+int64(at), p, had != zeros)
		}
	}
}
