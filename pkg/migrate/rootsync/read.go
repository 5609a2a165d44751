package rootsync

import (
	"bytes"
	"context"
	"fmt"
	"iter"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
)

// unit is a piece of work for one worker: some entries, or a part of a large file.
type unit struct {
	from, to int
	off, end int64 // with end: only this part of the file from
}

// units cuts the work of the body into pieces: what is neither a directory nor a link.
func (r *sending) units() iter.Seq[unit] {
	return func(yield func(unit) bool) {
		from, size := 0, int64(0)
		for i := range r.items {
			it := &r.items[i]
			if it.large && !it.skip {
				if from < i && !yield(unit{from: from, to: i}) {
					return
				}
				for _, off := range it.parts {
					if !yield(unit{from: i, off: off, end: off + min(partSize, it.n.meta.size-off)}) {
						return
					}
				}
				from, size = i+1, 0
				continue
			}
			if it.n.meta.regular() {
				size += it.n.meta.size
			}
			if size >= batchData || i-from >= batchEntries/4 {
				if !yield(unit{from: from, to: i + 1}) {
					return
				}
				from, size = i+1, 0
			}
		}
		if from < len(r.items) {
			yield(unit{from: from, to: len(r.items)})
		}
	}
}

// worker reads entries into one packer.
type worker struct {
	r          *sending
	s          *Sender
	p          *packer
	cursor     *fstree.Cursor
	buf        []byte // of what is only looked at
	attributes fstree.Attributes
}

func (r *sending) worker(p *packer) *worker {
	return &worker{r: r, s: r.s, p: p, cursor: fstree.NewCursor(r.s.root), attributes: fstree.Attributes{Privileged: true}}
}

func (w *worker) close() { w.cursor.Close() }

func (w *worker) unit(ctx context.Context, u unit) error {
	if u.end > 0 {
		it := &w.r.items[u.from]
		return it.failed(w.part(ctx, it, u.off, u.end))
	}
	for i := u.from; i < u.to; i++ {
		it := &w.r.items[i]
		if it.n.meta.dir() || it.link != nil || it.large || it.skip {
			continue
		}
		if err := w.whole(ctx, it); err != nil {
			return it.failed(err)
		}
	}
	return nil
}

// take opens an entry and takes what it is from the opened file.
func (w *worker) take(it *item) (f fstree.File, here bool, err error) {
	f, st, here, err := w.open(it)
	if m := metaOf(&st); here && m != it.n.meta { // it changed since the look, so its ctime is young
		it.n.meta, it.n.racy, it.n.same = m, true, false
	}
	return f, here, err
}

// open opens an entry. here: it is still what was looked at.
func (w *worker) open(it *item) (f fstree.File, st unix.Stat_t, here bool, err error) {
	if it.clone != nil {
		return it.clone.open()
	}
	dir, err := w.cursor.To(it.path().Parent())
	if err == nil {
		f, err = fstree.OpenFile(dir, it.path().Name(), it.n.meta.mode)
	}
	if err == unix.ENXIO { // a socket in place of a file
		return f, st, false, nil
	}
	if err != nil {
		return f, st, false, ignoreGone(err)
	}
	err = unix.Fstat(f.FD, &st)
	if m := metaOf(&st); err != nil || m.kind() != it.n.meta.kind() || m.inode() != it.n.meta.inode() {
		f.Close()
		return f, st, false, err
	}
	return f, st, true, nil
}

// whole sends an entry with all that belongs to it.
func (w *worker) whole(ctx context.Context, it *item) error {
	n := it.n
	f, here, err := w.take(it)
	if err != nil {
		return err
	}
	if !here {
		return w.r.left(it)
	}
	defer f.Close()
	m := &n.meta
	w.r.seal(n, f.FD)
	if m.regular() && w.s.lent != nil {
		return w.lend(ctx, it, f)
	}
	if m.regular() {
		return w.small(ctx, it, f)
	}
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	e := w.r.entry(it.path(), m.entry())
	e.Inode = w.s.inodeOf(n)
	switch m.kind() {
	case unix.S_IFLNK:
		target, err := fstree.Readlink(f.FD, "")
		if err != nil {
			return err
		}
		e.Link = []byte(target)
	case unix.S_IFCHR, unix.S_IFBLK:
		if err := fstree.CheckDevice(m.mode, unix.Major(m.rdev), unix.Minor(m.rdev)); err != nil {
			return err
		}
		e.Rdev = m.rdev
	case unix.S_IFDIR, unix.S_IFIFO, unix.S_IFSOCK:
	default:
		return fmt.Errorf("unknown kind of file %o", m.mode)
	}
	if e.Xattrs, err = w.xattrs(f); err != nil {
		return err
	}
	if !m.dir() || n.file == nil {
		n.has(&file{}) // another one than before
	}
	w.finished(it, e, 0)
	return nil
}

// finished adds the entry that completes an item.
func (w *worker) finished(it *item, e *vzpb.TreeEntry, bytes int) {
	w.p.add(e)
	it.n.file.xattrs = hashXattrs(w.s.seed, e.Xattrs)
	it.n.seq = 0 // until the batch has its number
	w.p.done = append(w.p.done, it.n)
	w.r.files.Add(1)
	w.r.bytes.Add(uint64(bytes))
	w.s.meter.files.Add(1)
}

// small sends a regular file in one entry: as a new one, or as what has to be changed in the one that the target has.
func (w *worker) small(ctx context.Context, it *item, f fstree.File) error {
	n := it.n
	if n.meta.size > inlineMax {
		return w.r.left(it) // it has grown: the next round sends it in parts
	}
	size := int(n.meta.size)
	if err := w.p.room(ctx, size); err != nil {
		return err
	}
	start := len(w.p.data)
	w.p.grow(size)
	content := w.p.data[start : start+size]
	got, err := preadFull(f.FD, content, 0)
	if err != nil {
		return err
	}
	content = content[:got] // shorter: it shrinks, and the next round sees it
	w.s.meter.bytes.Add(uint64(got))
	e, err := w.fileEntry(it, f)
	if err != nil {
		return err
	}
	e.Size = uint64(got)
	h := w.s.hash(content)
	same := n.file != nil && n.file.whole == h
	if same && n.same && got == size {
		w.s.meter.files.Add(1)
		return nil // only its times had been no proof
	}
	if n.file == nil {
		e.Action, e.Inode = vzpb.TreeAction_TREE_ACTION_PUT, w.s.inodeOf(n)
		n.has(&file{whole: h})
	} else if !same {
		n.file.whole, n.file.brought = h, 0
	}
	var digest []byte
	if e.Action == vzpb.TreeAction_TREE_ACTION_PUT {
		digest = w.name(n, content)
	}
	if digest != nil {
		w.p.data, e.Known, e.Extents = w.p.data[:start], digest, []uint64{0, uint64(got) * 2}
		w.r.reused.Add(uint64(got))
	} else if !same && got > 0 {
		x := extents{data: content[:0]}
		x.split(0, content, e.Action != vzpb.TreeAction_TREE_ACTION_PUT)
		w.p.data, e.Extents = w.p.data[:start+len(x.data)], x.list
	}
	w.finished(it, e, len(w.p.data)-start)
	return nil
}

// fileEntry is the metadata of an opened regular file.
func (w *worker) fileEntry(it *item, f fstree.File) (e *vzpb.TreeEntry, err error) {
	e = w.r.entry(it.path(), it.n.meta.entry())
	e.Action, e.Size = vzpb.TreeAction_TREE_ACTION_FINISH, uint64(it.n.meta.size)
	if it.clone != nil {
		e.Xattrs = it.clone.xattrs
		return e, nil
	}
	e.Xattrs, err = w.xattrs(f)
	return e, err
}

// link makes the entry another name of the file that has the content.
func (w *worker) link(ctx context.Context, it *item) error {
	n, lead := it.n, it.link
	w.s.meter.files.Add(1)
	if lead.file == nil {
		return w.r.left(it)
	}
	n.exposed = lead.exposed
	if n.file == lead.file {
		w.p.done = append(w.p.done, n) // it is one already
		return nil
	}
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	n.has(lead.file)
	base, text := lead.path().Split()
	w.p.add(w.r.entry(it.path(), &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_LINK, LinkBase: w.r.shortcuts[base], Link: []byte(text)}))
	w.p.done = append(w.p.done, n)
	w.r.files.Add(1)
	return nil
}

// extents collects the pieces of a file's content that are sent.
type extents struct {
	data []byte
	list []uint64 // see TreeEntry.extents
	end  int64    // of the last one
}

// add appends the bytes p that are at off; of a hole only the place. Neighbours become one.
func (x *extents) add(off int64, p []byte, hole bool) {
	bit, size := uint64(0), uint64(len(p))
	if hole {
		// At the end of the file: only whole blocks can be given back.
		bit, size = 1, (size+1<<minBlockLog-1)>>minBlockLog<<minBlockLog
	} else {
		if at := len(x.data); at < cap(x.data) && &x.data[:at+1][at] == &p[0] { // it lies where it has to
			x.data = x.data[:at+len(p)]
		} else {
			x.data = append(x.data, p...)
		}
	}
	if k := len(x.list); k > 0 && off == x.end && x.list[k-1]&1 == bit {
		x.list[k-1] += size * 2
	} else {
		x.list = append(x.list, uint64(off-x.end), size*2|bit)
	}
	x.end = off + int64(size)
}

// split adds the content at off without the pages that hold nothing: a hole reads like them. With punch, holes are made in
// the file that is there. The data may be content's own memory: it only moves to the front.
func (x *extents) split(off int64, content []byte, punch bool) {
	const page = 1 << minBlockLog
	for at := 0; at < len(content); at += page {
		p := content[at:min(at+page, len(content))]
		if hole := allZero(p); !hole || punch {
			x.add(off+int64(at), p, hole)
		}
	}
}

// preadFull reads until p is full or the file ends.
func preadFull(fd int, p []byte, off int64) (int, error) {
	done := 0
	for done < len(p) {
		n, err := unix.Pread(fd, p[done:], off+int64(done))
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return done, err
		}
		if n == 0 {
			break
		}
		done += n
	}
	return done, nil
}

var zeroPage [64 << 10]byte

// allZero tells whether p holds nothing but zeros.
func allZero(p []byte) bool {
	for len(p) > len(zeroPage) {
		if !bytes.Equal(p[:len(zeroPage)], zeroPage[:]) {
			return false
		}
		p = p[len(zeroPage):]
	}
	return bytes.Equal(p, zeroPage[:len(p)])
}
