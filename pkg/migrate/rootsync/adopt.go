package rootsync

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// UseHashes gives the Sender a cache of its own tree. Call it before the first round.
func (s *Sender) UseHashes(h *Hashes) { s.cache, s.seed = h, h.seed }

// Seed is for a receiver that has no cache yet: two caches can be compared only if they have the same.
func (s *Sender) Seed() uint64 { return s.seed }

// Hashes returns a cache with what the rounds have read, or nil. Only Listed or Close may follow.
func (s *Sender) Hashes(ctx context.Context) *Hashes {
	var root unix.Stat_t
	if !s.accounted || unix.Fstat(s.root, &root) != nil {
		return s.cache
	}
	if _, err := s.gather(ctx, root.Dev); err != nil {
		return nil
	}
	s.resolveNames()
	s.round++
	s.review(nil)
	h := NewHashes(s.seed)
	for i, first := range s.names {
		sure := first.meta.regular() && i.dev == root.Dev && first.file != nil
		for n := first; n != nil && sure; n = n.next {
			sure = n.seq != 0 && s.proven(n) && n.file == first.file
		}
		if sure {
			h.files[i.ino] = &hashed{stamp: first.meta.stamp(), file: first.file}
		}
	}
	return h
}

// Listed starts anew with a receiver that has the files of a listing. The next round sends what differs.
func (s *Sender) Listed(ctx context.Context, listing []*vzpb.TreeListing) error {
	var root unix.Stat_t
	if err := unix.Fstat(s.root, &root); err != nil {
		return err
	}
	if s.cache = s.Hashes(ctx); len(listing) > 0 && listing[0].Seed != s.seed {
		s.cache, s.seed = nil, listing[0].Seed
	}
	s.index, s.names, s.round, s.seq = &node{}, map[inode]*node{}, 0, listedBatch
	s.accounted, s.complete, s.undelivered, s.pending, s.changed, s.again = false, false, nil, nil, nil, nil
	s.doubted, s.standby = nil, true
	s.hashes.Store(0)
	s.sums.truncate(0)
	s.sums.set(listedBatch, nil)
	b := indexBuilder{s: s, dev: root.Dev, dirs: []*node{s.index}}
	for _, piece := range listing {
		for _, l := range piece.Entries {
			if err := b.add(l); err != nil {
				return fmt.Errorf("the list of the target's files is malformed: %w", err)
			}
		}
	}
	return nil
}

// indexBuilder turns a listing into an index.
type indexBuilder struct {
	s           *Sender
	dev         uint64
	dirs, files []*node
	last        *file
}

func (b *indexBuilder) add(l *vzpb.TreeListed) (err error) {
	e := l.Entry
	if e == nil {
		b.s.hashes.Add(int64(len(l.Hashes) / hashSize))
		return b.last.listedPart(l)
	}
	name := string(e.Path)
	if err := fstree.CheckName(name); err != nil {
		return err
	}
	if int(l.Parent) >= len(b.dirs) || int(l.Same) > len(b.files) || b.dirs[l.Parent].children[name] != nil {
		return errors.New("an entry has no place")
	}
	n, mtime := b.dirs[l.Parent].add(name), mtimeOf(e)
	n.listed, n.seq, n.born, n.file = true, listedBatch, listedBatch, &file{}
	n.meta = meta{ino: e.Inode, nlink: 1, size: int64(e.Size), mode: e.Mode, uid: e.Uid, gid: e.Gid, mtime: unix.Timespec{Sec: mtime.Unix(), Nsec: int64(mtime.Nanosecond())}}
	if b.s.keepInodes { // its number then tells under which name the source has it
		n.meta.dev = b.dev
	}
	switch {
	case n.meta.dir():
		b.dirs = append(b.dirs, n)
	case n.meta.regular() && l.Same != 0:
		first := b.files[l.Same-1]
		n.file, n.meta.nlink, first.meta.nlink = first.file, 2, 2
	case n.meta.regular():
		b.last, err = listedFile(l)
		n.file, b.files = b.last, append(b.files, n)
	}
	return err
}

// adopt is [look.entry] for a name that only the listing knows. Directories are always sent again, and what is neither that nor a regular
// file is made anew.
func (w *look) adopt(n *node, m meta, forced bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	had := n.meta
	keep := n.file != nil && had.kind() == m.kind() && (!w.s.keepInodes || had.ino == m.ino) && (m.dir() || m.regular() && w.pair(n, m))
	if !keep {
		w.replace(n)
	}
	n.listed, n.round = false, w.round
	w.s.observe(n, m)
	if !m.dir() {
		w.s.addName(n)
	}
	if keep && m.regular() && !forced && !w.s.evidence.named[m.inode()] && m.dev == w.dev && had.size == m.size && had.mtime == m.mtime && had.mode == m.mode && had.uid == m.uid && had.gid == m.gid {
		if own := w.s.cache.current(m); own != nil && own.sameAs(n.file, m.size) {
			if n.racy, n.exposed = false, false; w.s.watches(m) { // it needs a mark
				n.same, n.cachedIn = true, w.round
				w.list(n)
			}
			return
		}
	}
	n.seq = 0
	w.list(n)
}

// pair tells whether the target's file may stand for the source's: each can have only one counterpart, whatever their names. Only the
// first look sees all names.
func (w *look) pair(n *node, m meta) bool {
	if w.round > 1 || n.meta.nlink == 1 && m.nlink == 1 {
		return w.round == 1
	}
	if w.paired == nil {
		w.paired, w.taken = map[inode]*file{}, map[*file]bool{}
	}
	if w.paired[m.inode()] == nil && !w.taken[n.file] {
		w.paired[m.inode()], w.taken[n.file] = n.file, true
	}
	return w.paired[m.inode()] == n.file
}
