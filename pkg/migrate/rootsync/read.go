package rootsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
)

const (
	readSize   = 256 << 10
	maxExtents = 4096 // of one entry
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
				for off := int64(0); off < it.n.meta.size; off += partSize {
					if !yield(unit{from: i, off: off, end: min(off+partSize, it.n.meta.size)}) {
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
	r       *sending
	s       *Sender
	p       *packer
	dir     int // opened directory of the last entry
	dirPath string
	buf     []byte // of what is only looked at
	xattrs  xattrReader
}

func (r *sending) worker(p *packer) *worker { return &worker{r: r, s: r.s, p: p, dir: -1} }

func (w *worker) close() {
	if w.dir >= 0 {
		unix.Close(w.dir)
		w.dir = -1
	}
}

func (w *worker) unit(ctx context.Context, u unit) error {
	if u.end > 0 {
		it := &w.r.items[u.from]
		if err := w.part(ctx, it, u.off, u.end); err != nil {
			return fmt.Errorf("send %q: %w", it.path, err)
		}
		return nil
	}
	for i := u.from; i < u.to; i++ {
		it := &w.r.items[i]
		if it.n.meta.dir() || it.link != nil || it.large || it.skip {
			continue
		}
		if err := w.whole(ctx, it); err != nil {
			return fmt.Errorf("send %q: %w", it.path, err)
		}
	}
	return nil
}

// take opens an entry and takes what it is from the opened file.
func (w *worker) take(it *item) (fd int, here bool, err error) {
	fd, st, here, err := w.open(it)
	if m := metaOf(&st); here && m != it.n.meta { // it changed since the look, so its ctime is young
		it.n.meta, it.n.racy, it.n.same = m, true, false
	}
	return fd, here, err
}

// open opens an entry without following a link. here: it is still what was looked at.
func (w *worker) open(it *item) (fd int, st unix.Stat_t, here bool, err error) {
	dir, name := split(it.path)
	if w.dir < 0 || dir != w.dirPath {
		w.close()
		if w.dir, err = beneath(w.s.root, dir, unix.O_PATH|unix.O_DIRECTORY); err != nil {
			w.dir = -1
			return -1, st, false, ignoreGone(err)
		}
		w.dirPath = dir
	}
	if name == "" {
		name = "."
	}
	flags := unix.O_PATH
	switch it.n.meta.kind() {
	case unix.S_IFREG:
		flags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_NOATIME
	case unix.S_IFDIR:
		flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOATIME
	}
	// One name, and no link is followed: it can't lead out of the directory.
	fd, err = unix.Openat(w.dir, name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, st, false, ignoreGone(err)
	}
	if err := unix.Fstat(fd, &st); err != nil {
		unix.Close(fd)
		return -1, st, false, err
	}
	if m := metaOf(&st); m.kind() != it.n.meta.kind() || m.inode() != it.n.meta.inode() {
		unix.Close(fd)
		return -1, st, false, nil
	}
	return fd, st, true, nil
}

func ignoreGone(err error) error {
	if gone(err) || errors.Is(err, unix.ENXIO) { // ENXIO: a socket in place of a file
		return nil
	}
	return err
}

// whole sends an entry with all that belongs to it.
func (w *worker) whole(ctx context.Context, it *item) error {
	n := it.n
	fd, here, err := w.take(it)
	if err != nil {
		return err
	}
	if !here {
		return w.r.left(it)
	}
	defer unix.Close(fd)
	m := &n.meta
	if m.regular() {
		return w.small(ctx, it, fd)
	}
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	e := &vzpb.TreeEntry{Path: []byte(it.path), Mode: m.mode, Uid: m.uid, Gid: m.gid, MtimeNs: m.mtimeNs, Inode: w.s.inodeOf(n)}
	switch m.kind() {
	case unix.S_IFLNK:
		buf := make([]byte, maxPath+1)
		k, err := unix.Readlinkat(fd, "", buf)
		if err != nil {
			return err
		}
		if k > maxPath {
			return fmt.Errorf("symbolic link of more than %d bytes", maxPath)
		}
		e.Link = buf[:k:k]
	case unix.S_IFCHR, unix.S_IFBLK:
		if !deviceAllowed(m.mode, m.rdev) {
			return fmt.Errorf("device node %d:%d can't be moved: remove it", unix.Major(m.rdev), unix.Minor(m.rdev))
		}
		e.Rdev = m.rdev
	case unix.S_IFDIR, unix.S_IFIFO, unix.S_IFSOCK:
	default:
		return fmt.Errorf("unknown kind of file %o", m.mode)
	}
	if e.Xattrs, err = w.xattrs.read(fd, !m.dir()); err != nil {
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
	it.n.seq = 0 // until the batch has its number
	w.p.done = append(w.p.done, it.n)
	w.r.files.Add(1)
	w.r.bytes.Add(uint64(bytes))
	w.s.meter.files.Add(1)
}

// small sends a regular file in one entry: as a new one, or as what has to be changed in the one that the target has.
func (w *worker) small(ctx context.Context, it *item, fd int) error {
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
	got, err := preadFull(fd, content, 0)
	if err != nil {
		return err
	}
	content = content[:got] // shorter: it shrinks, and the next round sees it
	w.s.meter.bytes.Add(uint64(got))
	e, err := w.fileEntry(it, fd)
	if err != nil {
		return err
	}
	e.Size = uint64(got)
	h := w.s.hash(content)
	same := n.file != nil && n.file.blocks[0] == h
	if same && n.same && got == size {
		w.s.meter.files.Add(1)
		return nil // only its times had been no proof
	}
	if n.file == nil {
		e.Action, e.Inode = vzpb.TreeAction_TREE_ACTION_PUT, w.s.inodeOf(n)
		n.has(&file{blocks: []blockHash{h}})
	} else if !same {
		n.file.blocks[0], n.file.brought = h, 0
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
		x.split(content, e.Action != vzpb.TreeAction_TREE_ACTION_PUT)
		w.p.data, e.Extents = w.p.data[:start+len(x.data)], x.list
	}
	w.finished(it, e, len(w.p.data)-start)
	return nil
}

// fileEntry is the metadata of an opened regular file.
func (w *worker) fileEntry(it *item, fd int) (*vzpb.TreeEntry, error) {
	m := &it.n.meta
	x, err := w.xattrs.read(fd, false)
	if err != nil {
		return nil, err
	}
	return &vzpb.TreeEntry{
		Action: vzpb.TreeAction_TREE_ACTION_FINISH, Path: []byte(it.path), Mode: m.mode, Uid: m.uid, Gid: m.gid, MtimeNs: m.mtimeNs,
		Size: uint64(m.size), Xattrs: x,
	}, nil
}

// link makes the entry another name of the file that has the content.
func (w *worker) link(ctx context.Context, it *item) error {
	n, lead := it.n, it.link
	w.s.meter.files.Add(1)
	if lead.file == nil {
		return w.r.left(it)
	}
	if n.file == lead.file {
		w.p.done = append(w.p.done, n) // it is one already
		return nil
	}
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	n.has(lead.file)
	w.p.add(&vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_LINK, Path: []byte(it.path), Link: []byte(lead.path())})
	w.p.done = append(w.p.done, n)
	w.r.files.Add(1)
	return nil
}

// finish sends the size and metadata of a large file.
func (w *worker) finish(ctx context.Context, it *item) error {
	n := it.n
	size := n.meta.size
	fd, here, err := w.take(it)
	if err != nil {
		return err
	}
	if !here {
		n.file.unfinished()
		return w.r.left(it)
	}
	defer unix.Close(fd)
	if n.same && atomic.LoadUint32(&it.wrote) == 0 {
		w.s.meter.files.Add(1)
		return nil
	}
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	e, err := w.fileEntry(it, fd)
	if err != nil {
		return err
	}
	w.finished(it, e, 0)
	if n.meta.size != size {
		// It grew or shrank while it was sent: what was read is there, the rest comes with the next round. Where it grew the target may still
		// have what was there before it shrank.
		had := len(n.file.blocks)
		w.s.resize(n.file, n.meta.size)
		n.file.forget(min(had, len(n.file.blocks))-1, len(n.file.blocks))
		return w.r.left(it)
	}
	return nil
}

// part sends what differs in a part of a large file.
func (w *worker) part(ctx context.Context, it *item, off, end int64) (err error) {
	n := it.n
	fd, _, here, err := w.open(it)
	if err != nil {
		return err
	}
	f := n.file
	log := f.blockLog
	if !here {
		f.forget(int(off>>log), int((end-1)>>log)+1)
		return w.r.left(it)
	}
	defer unix.Close(fd)
	if err := w.p.flush(ctx); err != nil { // parts fill batches of their own
		return err
	}
	if digest, err := w.namePart(fd, n, off, end); err != nil {
		return err
	} else if digest != nil {
		return w.namedPart(ctx, it, digest, off, end)
	}
	step := max(readSize, int64(1)<<log)
	w.p.grow(batchData + int(step))
	x := extents{data: w.p.data}
	first := int(off >> log)
	defer func() {
		if err != nil { // the index has what was not sent
			f.forget(first, int((end+1<<log-1)>>log))
		}
	}()
	send := func(next int64) error {
		w.p.data = x.data
		if len(x.list) > 0 {
			w.p.add(&vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_WRITE, Path: []byte(it.path), Extents: x.list})
			w.p.changed = append(w.p.changed, change{file: f, from: first, to: int((next + 1<<log - 1) >> log)})
			w.r.bytes.Add(uint64(len(x.data)))
			atomic.StoreUint32(&it.wrote, 1)
		}
		if err := w.p.flush(ctx); err != nil {
			return err
		}
		w.p.grow(batchData + int(step))
		x = extents{data: w.p.data}
		first = int(next >> log)
		return nil
	}
	holes := holeFinder{fd: fd}
	for off < end {
		want := min(step, end-off)
		block := x.data[len(x.data):][:want] // what is sent stays there
		hole := holes.covers(off, off+want)
		if !hole {
			got, err := preadFull(fd, block, off)
			if err != nil {
				return err
			}
			if int64(got) < want { // it shrank
				f.forget(int(off>>log), int((end-1)>>log)+1)
				if err := send(off); err != nil {
					return err
				}
				return w.r.left(it)
			}
		}
		for at := int64(0); at < want; at += 1 << log {
			i := int((off + at) >> log)
			p := block[at:min(at+1<<log, want)]
			h := zeros
			if !hole {
				h = w.s.hash(p)
			}
			if f.blocks[i] == h {
				continue
			}
			f.blocks[i] = h
			x.add(off+at, p, h == zeros)
		}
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

// split adds the whole content of a small file without the pages that hold nothing: a hole reads like them. With punch, holes are made in
// the file that is there. The data may be content's own memory: it only moves to the front.
func (x *extents) split(content []byte, punch bool) {
	const page = 1 << minBlockLog
	for at := 0; at < len(content); at += page {
		p := content[at:min(at+page, len(content))]
		if hole := allZero(p); !hole || punch {
			x.add(int64(at), p, hole)
		}
	}
}

// holeFinder knows the next stretch of data.
type holeFinder struct {
	fd         int
	start, end int64 // of the data at or after the last question
}

// covers tells whether [from, to) is one hole. Questions must come in ascending order.
func (h *holeFinder) covers(from, to int64) bool {
	if from >= h.end {
		start, err := unix.Seek(h.fd, from, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // none up to the end of the file
			h.start, h.end = 1<<62, 1<<62
			return true
		}
		if err == nil {
			h.start = start
			h.end, err = unix.Seek(h.fd, start, unix.SEEK_HOLE)
		}
		if err != nil { // the file system can't tell
			h.start, h.end = 0, 1<<62
		}
	}
	return to <= h.start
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
