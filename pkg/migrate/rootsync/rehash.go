package rootsync

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// A receiver keeps its cache current by reading back what it has just written. The methods do nothing on a nil cache.

// access is how a receiver opens the files that it writes.
func (h *Hashes) access() int {
	if h == nil {
		return unix.O_WRONLY
	}
	return unix.O_RDWR
}

// follow takes note of an entry that was applied to a regular file, or has failed there with cause, which it returns.
func (h *Hashes) follow(fd int, e *vzpb.TreeEntry, cause error) error {
	if h == nil {
		return cause
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	h.mu.Lock()
	if e.Action == vzpb.TreeAction_TREE_ACTION_PUT || e.Action == vzpb.TreeAction_TREE_ACTION_BEGIN {
		h.files[st.Ino] = &hashed{file: &file{}}
	}
	known := h.files[st.Ino]
	h.recent[st.Ino] = struct{}{}
	h.mu.Unlock()
	if known != nil && (cause != nil || known.follow(h.seed, fd, e) != nil) { // the next transfer reads it
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.files, st.Ino)
	}
	return cause
}

var errUnfollowed = errors.New("the entry does not fit the file's hashes")

func (f *hashed) follow(seed uint64, fd int, e *vzpb.TreeEntry) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stamp = stamp{}
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	switch {
	case err != nil:
	case f.blockLog == 0 && e.BlockLog == 0 && st.Size <= inlineMax:
		err = f.hashWhole(seed, fd, st.Size)
	case f.blockLog == 0 && validBlockLog(e.BlockLog):
		f.blockLog, f.size = uint8(e.BlockLog), st.Size
		err = errors.Join(f.hashBlocks(seed, fd, 0, inlineMax), f.hashWritten(seed, fd, st.Size, e.Extents))
	case f.blockLog != 0 && uint32(f.blockLog) == e.BlockLog:
		err = f.hashWritten(seed, fd, st.Size, e.Extents)
	default:
		err = errUnfollowed
	}
	if err == nil && (e.Action == vzpb.TreeAction_TREE_ACTION_PUT || e.Action == vzpb.TreeAction_TREE_ACTION_FINISH) {
		f.stamp, f.xattrs = metaOf(&st).stamp(), hashXattrs(seed, e.Xattrs)
	}
	return err
}

// hashWritten brings a large file's hashes to its new size and extents.
func (f *file) hashWritten(seed uint64, fd int, size int64, extents []uint64) (err error) {
	if before := f.size; size != before {
		if f.size = size; size < before {
			for number := range f.parts {
				f.parts[number] = f.partUpTo(number, size)
			}
		}
		edge := min(before, size) // its block has another length now
		err = f.hashBlocks(seed, fd, max(edge-1, 0), edge)
	}
	for end, done := int64(0), int64(0); len(extents) >= 2 && err == nil; extents = extents[2:] {
		off := end + int64(extents[0])
		if end = off + int64(extents[1]>>1); end-off > partSize {
			return errUnfollowed
		}
		err = f.hashBlocks(seed, fd, max(off, done), end)
		done = int64(f.blocksIn(end)) << f.blockLog
	}
	return err
}

func (f *file) hashWhole(seed uint64, fd int, size int64) error {
	buf := wire.Buffer(int(size))
	defer wire.Recycle(buf)
	got, err := preadFull(fd, buf, 0)
	f.whole = hashBlock(seed, buf[:got])
	return err
}

// hashBlocks reads the blocks that have a byte from off up to end.
func (f *file) hashBlocks(seed uint64, fd int, off, end int64) error {
	if end = min(end, f.size); off >= end {
		return nil
	}
	block := int64(1) << f.blockLog
	off, end = off-off%block, end+min((block-end%block)%block, f.size-end)
	buf := wire.Buffer(int(min(end-off, max(readSize, block))))
	defer wire.Recycle(buf)
	for off < end {
		p := buf[:min(int64(len(buf)), end-off, partSize-off%partSize)]
		if got, err := preadFull(fd, p, off); err != nil || got < len(p) {
			return errors.Join(err, errUnfollowed)
		}
		next := off + int64(len(p))
		f.cover(next)
		for i, blocks := 0, f.blocks(off, next); i < len(blocks); i++ {
			blocks[i] = hashBlock(seed, p[i<<f.blockLog:min((i+1)<<f.blockLog, len(p))])
		}
		off = next
	}
	return nil
}

// renamed notes that the file which had the number from is now what stat finds, with the same content: it has other names, or was copied.
func (h *Hashes) renamed(from uint64, stat func(*unix.Stat_t) error) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var st unix.Stat_t
	if stat(&st) != nil {
		clear(h.files) // some entry is another file's by now
		return
	}
	f := h.files[from]
	delete(h.files, from)
	if delete(h.files, st.Ino); f == nil || st.Nlink == 0 || !metaOf(&st).regular() {
		return
	}
	h.files[st.Ino], h.recent[st.Ino] = f, struct{}{}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stamp != (stamp{}) {
		f.stamp = metaOf(&st).stamp()
	}
}

func statAt(dir int, name string) func(*unix.Stat_t) error {
	return func(st *unix.Stat_t) error {
		return unix.Fstatat(dir, name, st, unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH)
	}
}
