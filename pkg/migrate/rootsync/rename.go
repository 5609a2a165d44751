package rootsync

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The sender chooses which of the target's files becomes the copy of each of its own. Any choice is right, since the two are compared.

// lostFile is a regular file that lost a name: it may have got another one.
type lostFile struct {
	path *fstree.Path
	meta meta
	file *file
}

// move is a file that has another name than in the last round.
type move struct {
	lostFile
	number uint32 // under which it is parked; 0: there is none
}

// looks are what a rename leaves of a file whose inode is not known, as in a listing.
type looks struct {
	size  int64
	mtime unix.Timespec
}

func (m meta) looks() looks { return looks{m.size, m.mtime} }

// moved finds files under new names among those that lost theirs: neither log rotation nor a renamed directory sends content.
func (r *sending) moved(lost []lostFile) map[*node]move {
	if len(lost) == 0 || r.s.lent != nil {
		return nil
	}
	type named struct {
		looks
		name string // of a small file
	}
	key := func(m meta, name string) named {
		if m.size > inlineMax {
			name = ""
		}
		return named{m.looks(), name}
	}
	fstree.Sort(lost, func(l *lostFile) *fstree.Path { return l.path }) // as the items are
	byInode, listed := map[inode]lostFile{}, map[named][]lostFile{}
	for _, l := range lost {
		if k := key(l.meta, l.path.Name()); l.meta.dev == 0 {
			listed[k] = append(listed[k], l)
		} else {
			byInode[l.meta.inode()] = l
		}
	}
	out := map[*node]move{}
	for _, it := range r.items {
		n := it.n
		if !n.meta.regular() || n.file != nil || it.link != nil || n.meta.size == 0 {
			continue
		}
		l, found := byInode[n.meta.inode()]
		delete(byInode, n.meta.inode())
		if k := key(n.meta, n.name()); !found && len(listed[k]) > 0 {
			l, listed[k], found = listed[k][0], listed[k][1:], true
		}
		// An inode number alone may be that of a new file.
		if found && (l.meta.looks() == n.meta.looks() || it.large && l.file.blockLog != 0 && l.meta.nlink == 1 && !r.mostlyCut(l.file, n.meta.size)) {
			out[n] = move{l, uint32(len(out) + 1)}
		}
	}
	return out
}

// unpark gives a moved file its new name.
func (w *worker) unpark(ctx context.Context, it *item, m move) error {
	if m.number == 0 {
		return nil
	}
	if err := w.r.announce(ctx, w.p, it.path(), &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_UNPARK, Parked: m.number}); err != nil {
		return err
	}
	f := &file{blockLog: m.file.blockLog, whole: m.file.whole, parts: m.file.parts, size: m.file.size, mark: m.file.mark}
	f.doubted.Store(true)
	it.n.has(f)
	it.large = it.large || f.blockLog != 0
	w.p.changed = append(w.p.changed, change{begun: it.n})
	return nil
}

// mostlyCut tells whether a standby needs less room for a new file than for the log of what is cut off the old one.
func (r *sending) mostlyCut(f *file, size int64) bool {
	return r.s.standby && f.size-size > max(size, inlineMax) && (!r.final || size <= partSize)
}

// startOver has a file that was mostly cut off sent as a new one.
func (r *sending) startOver(it *item) {
	if n := it.n; n.file != nil && n.meta.regular() && n.meta.nlink == 1 && n.next == nil && n.prev == nil && r.mostlyCut(n.file, n.meta.size) {
		n.file, n.seq, n.same = nil, 0, false
	}
}
