package rootsync

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// undo is a write-ahead log of what a receiver destroys of its base, the tree as of the last commit. Every prefix of the log can be rolled
// back. A file of the base has all its names, or a pin, or all its content is in the log.
type undo struct {
	root       int
	path       string
	room       func(bytes uint64) error
	attributes fstree.Attributes
	limits     *room
	aside      func(creation) error
	evictions  atomic.Uint64 // see withRoom

	mu       sync.Mutex
	file     *os.File // nil: nothing was logged
	out      *bufio.Writer
	unsynced bool
	err      error // of the log, which is final
	top      spot
	spots    uint64
	dirs     map[*fstree.Path]*spot
	objects  map[uint64]*object // by inode number

	pins    map[uint64]*object
	shelf   int   // where the next pin goes
	pinned  bool  // there has been one
	newPins bool  // some are not durable
	copied  int64 // of copyBudget
}

// spot is a name that the log has numbered.
type spot struct {
	number   uint64
	children map[string]*spot
	saved    bool // a rollback removes whatever has the name, and puts back what the base had
}

// object is an inode of the base whose metadata is in the log.
type object struct {
	ino    uint64
	size   int64
	bytes  int64 // on the disk
	pinDir int
	whole  bool // and all its content: the number may be another file's by now
	ranges map[[2]int64]struct{}
}

// newUndo returns nil for an empty path. The methods that a receiver calls do nothing then.
func (r *Receiver) newUndo(path string) *undo {
	if path == "" {
		return nil
	}
	return &undo{
		root: r.root, shelf: r.root, limits: r.room, aside: r.aside, path: path, room: r.disk, attributes: fstree.Attributes{Privileged: r.privileged},
		dirs: map[*fstree.Path]*spot{}, objects: map[uint64]*object{}, pins: map[uint64]*object{},
	}
}

func (u *undo) log(rec *vzpb.TreeUndo) {
	if u.err == nil && u.file == nil {
		if u.file, u.err = os.OpenFile(u.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); u.err == nil {
			u.out, u.err = bufio.NewWriterSize(u, readSize), durable.SyncDir(filepath.Dir(u.path))
		}
	}
	if u.err == nil && u.room != nil && len(rec.Data) > 0 {
		u.err = u.room(uint64(len(rec.Data)))
	}
	if u.err == nil {
		u.unsynced, u.err = true, writeRecord(u.out, rec)
	}
}

func (u *undo) sync() error {
	if u.err == nil && u.unsynced {
		u.unsynced, u.err = false, errors.Join(u.out.Flush(), unix.Fdatasync(int(u.file.Fd())))
	}
	if u.err != nil {
		return fmt.Errorf("undo log: %w", u.err)
	}
	return nil
}

func (u *undo) close() {
	if u != nil && u.file != nil {
		u.file.Close() // what is not synced was not acted on
	}
	if u != nil && u.shelf != u.root {
		unix.Close(u.shelf)
		u.shelf = u.root
	}
}

// child returns nil if the name, or a directory that it is in, is saved.
func (u *undo) child(dir *spot, name string) *spot {
	if dir == nil {
		return nil
	}
	s := dir.children[name]
	if s == nil {
		if u.spots++; dir.children == nil {
			dir.children = map[string]*spot{}
		}
		s = &spot{number: u.spots}
		dir.children[name] = s
		u.log(&vzpb.TreeUndo{Kind: vzpb.TreeUndo_SPOT, Spot: dir.number, Data: []byte(name)})
	}
	if s.saved {
		return nil
	}
	return s
}

// directory is child for a path of the receiver's index. All that is below a saved directory of the base is saved itself.
func (u *undo) directory(path *fstree.Path) *spot {
	var way []*fstree.Path
	s, known := u.dirs[path]
	for ; !known && path != nil; s, known = u.dirs[path] {
		way, path = append(way, path), path.Parent()
	}
	if !known {
		s = &u.top
	} else if s != nil && s.saved {
		s = nil
	}
	for _, p := range slices.Backward(way) {
		s = u.child(s, p.Name())
		u.dirs[p] = s
	}
	return s
}

// protect logs what an entry is about to destroy. With sync, that is durable when it returns.
func (u *undo) protect(parent int, path *fstree.Path, e *vzpb.TreeEntry, sync bool) error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.entry(parent, path, e, !sync); err != nil || !sync {
		return err
	}
	return u.sync()
}

// making protects the tree from an entry of the receiver's own.
func (u *undo) making(parent int, path *fstree.Path) error {
	return u.protect(parent, path, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_BEGIN}, true)
}

// linking is called before a file gets another name, through which it may be changed later.
func (u *undo) linking(parent int, path *fstree.Path, sync bool) error {
	return u.protect(parent, path, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_WRITE}, sync)
}

func (u *undo) entry(parent int, path *fstree.Path, e *vzpb.TreeEntry, rehearsal bool) error {
	dir, name := u.directory(path.Parent()), path.Name()
	if _, _, err := u.object(dir, parent, "."); err != nil || path == nil {
		return err
	}
	s := u.child(dir, name)
	o, m, err := u.object(s, parent, name)
	switch patch := e.Action == vzpb.TreeAction_TREE_ACTION_WRITE || e.Action == vzpb.TreeAction_TREE_ACTION_FINISH; {
	case err == unix.ENOENT && !patch:
		u.saveName(s, 0)
	case err != nil:
		return err
	case patch && o != nil && m.regular():
		if rehearsal && s == nil { // the name may be another file's by then, and this one is not cut
			m.size = 0
		}
		return u.saveRanges(o, parent, name, overwritten(e, m.size)...)
	case patch, s == nil, m.dir() && e.Action == vzpb.TreeAction_TREE_ACTION_PUT && e.Mode&unix.S_IFMT == unix.S_IFDIR:
	case m.dir():
		return u.saveTree(s, parent, name)
	default:
		return u.saveEntry(s, parent, name)
	}
	return nil
}

// overwritten lists the whole blocks that an entry changes in a file of a size. Those that the applier will refuse may be anything.
func overwritten(e *vzpb.TreeEntry, size int64) (ranges [][2]int64) {
	const mask = blockBytes - 1
	for end, x := int64(0), e.Extents; len(x) >= 2; x = x[2:] {
		off := end + int64(x[0])
		end = off + int64(x[1]>>1)
		ranges = append(ranges, [2]int64{off &^ mask, (end + mask) &^ mask})
	}
	if e.Action == vzpb.TreeAction_TREE_ACTION_FINISH && e.Size < uint64(size) {
		ranges = append(ranges, [2]int64{int64(e.Size) &^ mask, math.MaxInt64})
	}
	return ranges
}

// object logs the metadata of what has a name of the base. Without a spot, the name is a new one, and the result nil for a new inode.
func (u *undo) object(s *spot, dir int, name string) (*object, meta, error) {
	var st unix.Stat_t
	err := statAt(dir, name)(&st)
	m := metaOf(&st)
	if o := u.objects[m.ino]; err != nil || o != nil || s == nil {
		return o, m, err
	}
	f, err := fstree.OpenFile(dir, name, m.mode)
	if err != nil {
		return nil, m, err
	}
	defer f.Close()
	xattrs, err := u.attributes.Read(f)
	e := m.entry()
	e.Size, e.Rdev, e.Xattrs = uint64(m.size), m.rdev, encodeXattrs(xattrs)
	if err == nil && m.kind() == unix.S_IFLNK {
		var target string
		target, err = fstree.Readlink(dir, name)
		e.Link = []byte(target)
	}
	if err != nil {
		return nil, m, err
	}
	u.log(&vzpb.TreeUndo{Kind: vzpb.TreeUndo_OBJECT, Spot: s.number, Inode: m.ino, Entry: e, Linked: !m.dir() && m.nlink > 1})
	u.objects[m.ino] = &object{ino: m.ino, size: m.size, bytes: max(st.Blocks*512, min(m.size, blockBytes)), whole: !m.regular()}
	return u.objects[m.ino], m, nil
}

// saveRanges logs content. Ranges may overlap those of earlier calls: a rollback applies the oldest last.
func (u *undo) saveRanges(o *object, dir int, name string, ranges ...[2]int64) error {
	ranges = slices.DeleteFunc(ranges, func(r [2]int64) bool {
		_, saved := o.ranges[r]
		return saved || o.whole || r[0] < 0 || r[0] >= o.size
	})
	if len(ranges) == 0 {
		return nil
	}
	f, err := fstree.OpenFile(dir, name, unix.S_IFREG)
	if err != nil {
		return err
	}
	defer f.Close()
	buf := wire.Buffer(readSize)
	defer wire.Recycle(buf)
	if o.ranges == nil {
		o.ranges = map[[2]int64]struct{}{}
	}
	for _, r := range ranges {
		for off, end := r[0], min(r[1], o.size); off < end && u.err == nil; {
			data := f.NextData(off, end)
			got, err := preadFull(f.FD, buf[:min(readSize, end-data)], data)
			if err != nil {
				return err
			}
			if got == 0 {
				data = end
			}
			u.log(&vzpb.TreeUndo{Kind: vzpb.TreeUndo_CONTENT, Inode: o.ino, Offset: uint64(off), Hole: uint64(data - off), Data: buf[:got]})
			off = data + int64(got)
		}
		o.ranges[r] = struct{}{}
	}
	return u.err
}

func (u *undo) saveWhole(o *object, dir int, name string) error {
	if err := u.saveRanges(o, dir, name, [2]int64{0, math.MaxInt64}); err != nil {
		return err
	}
	o.whole, o.ranges = true, nil
	return nil
}

// saveName comes after all that is needed to put the inode back; 0 is none.
func (u *undo) saveName(s *spot, ino uint64) {
	if s != nil {
		u.log(&vzpb.TreeUndo{Kind: vzpb.TreeUndo_NAME, Spot: s.number, Inode: ino})
		s.saved = true
	}
}

func (u *undo) saveEntry(s *spot, dir int, name string) error {
	o, _, err := u.object(s, dir, name)
	if err == nil {
		err = u.keep(o, dir, name)
	}
	if err == nil {
		u.saveName(s, o.ino)
	}
	return err
}

// saveTree saves a directory after what is in it.
func (u *undo) saveTree(top *spot, parent int, name string) error {
	f, err := fstree.OpenFile(parent, name, unix.S_IFDIR)
	if err != nil {
		return err
	}
	defer f.Close()
	spots := map[*fstree.Path]*spot{nil: top}
	enter := func(dir int, p *fstree.Path) (bool, error) {
		s := u.child(spots[p.Parent()], p.Name())
		if s == nil {
			return false, nil
		}
		if _, m, err := u.object(s, dir, p.Name()); err != nil || m.dir() {
			spots[p] = s
			return true, err
		}
		return false, u.saveEntry(s, dir, p.Name())
	}
	leave := func(dir int, p *fstree.Path) error { return u.saveEntry(spots[p], dir, p.Name()) }
	if err := fstree.Traverse(context.Background(), f.FD, enter, leave); err != nil {
		return err
	}
	return u.saveEntry(top, parent, name)
}
