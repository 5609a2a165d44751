package rootsync

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// listedBatch is the number of the batch that a listing counts as.
const listedBatch = 1

// ErrSubvolume says that a tree cannot be updated in place, since its inode numbers are not unique.
var ErrSubvolume = errors.New("it is a btrfs subvolume")

// lister collects entries into pieces of a listing.
type lister struct {
	seed    uint64
	send    func(*vzpb.TreeListing) error
	entries []*vzpb.TreeListed
	size    int
}

func (l *lister) add(e *vzpb.TreeListed) error {
	const overhead = 80
	l.entries = append(l.entries, e)
	if l.size += overhead + len(e.Hashes) + len(e.Entry.GetPath()); l.size < batchData {
		return nil
	}
	return l.flush()
}

func (l *lister) flush() error {
	piece := &vzpb.TreeListing{Seed: l.seed, Entries: l.entries}
	l.entries, l.size = nil, 0
	return l.send(piece)
}

// listing is one walk of a receiver's tree.
type listing struct {
	lister
	ctx        context.Context
	cache      *Hashes
	dev        uint64
	attributes fstree.Attributes

	found  map[uint64]*hashed
	dirs   map[*fstree.Path]uint32
	linked map[uint64]uint32
	hashes int64
	used   Limits
}

// List describes what a receiver from [OpenReceiver] has, for [Sender.Listed]. Call it once, before the first batch. It reads the files
// that its cache does not know.
func (r *Receiver) List(ctx context.Context, send func(*vzpb.TreeListing) error) error {
	var root unix.Stat_t
	if err := unix.Fstat(r.root, &root); err != nil {
		return err
	}
	l := &listing{
		lister: lister{seed: r.hashes.seed, send: send}, ctx: ctx, cache: r.hashes, dev: root.Dev,
		attributes: fstree.Attributes{Privileged: r.privileged},
		found:      map[uint64]*hashed{}, dirs: map[*fstree.Path]uint32{}, linked: map[uint64]uint32{},
	}
	if err := fstree.Traverse(ctx, r.root, l.entry, nil); err != nil {
		return err
	}
	r.hashes.files, r.room.used, r.applied = l.found, l.used, listedBatch
	r.sums.set(listedBatch, nil)
	return l.flush()
}

// Fed tells whether a batch has followed the listing, which has then arrived.
func (r *Receiver) Fed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.applied > listedBatch
}

func (l *listing) entry(dir int, p *fstree.Path) (descend bool, err error) {
	var st unix.Stat_t
	if err := statAt(dir, p.Name())(&st); err != nil {
		return false, err
	}
	m := metaOf(&st)
	out := &vzpb.TreeListed{Parent: l.dirs[p.Parent()], Entry: m.entry(), Same: l.linked[m.ino]}
	out.Entry.Path, out.Entry.Inode, out.Entry.Size = []byte(p.Name()), m.ino, uint64(m.size)
	l.used.Bytes, l.used.Inodes = l.used.Bytes+uint64(st.Blocks)*512, l.used.Inodes+1
	if m.dir() {
		if l.dirs[p] = uint32(len(l.dirs) + 1); m.dev != l.dev {
			return false, ErrSubvolume
		}
	}
	if !m.regular() || out.Same != 0 {
		return m.dir(), l.add(out)
	}
	f := l.cache.current(m)
	if f == nil {
		if f, err = l.read(dir, p.Name(), m); err != nil {
			return false, err
		}
		l.cache.files[m.ino] = &hashed{stamp: m.stamp(), file: f} // also if the listing is cut short
	}
	if l.found[m.ino] = l.cache.files[m.ino]; m.nlink > 1 {
		l.linked[m.ino] = uint32(len(l.found))
	}
	for _, blocks := range f.parts {
		l.hashes += int64(len(blocks))
	}
	return false, f.list(out, l.add)
}

func (l *listing) read(dir int, name string, m meta) (*file, error) {
	opened, err := fstree.OpenFile(dir, name, m.mode)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	xattrs, err := l.attributes.Read(opened)
	if err != nil {
		return nil, err
	}
	f := &file{xattrs: hashXattrs(l.seed, encodeXattrs(xattrs))}
	if m.size <= inlineMax {
		return f, f.hashWhole(l.seed, opened.FD, m.size)
	}
	f.size, f.blockLog = m.size, blockLogWithin(hashBudget-l.hashes, m.size)
	for _, x := range opened.Extents(m.size) {
		for done := int64(0); done < x.Length && err == nil; done += partSize {
			err = errors.Join(f.hashBlocks(l.seed, opened.FD, x.Offset+done, x.Offset+min(done+partSize, x.Length)), l.ctx.Err())
		}
	}
	return f, err
}
