package rootsync

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
)

// applier applies the entries of one batch.
type applier struct {
	r    *Receiver
	data []byte // content of the entries to come
	buf  []byte // of content that was here already

	rehearsal bool // only the undo log is written

	paths, linked fstree.Parser
	cursor, links *fstree.Cursor // at the entries, and at what hard links lead to
	attributes    fstree.Attributes
	inherits      map[*fstree.Path]bool // what is made in the directory may begin with an ACL

	touched map[*fstree.Path]struct{}
	times   map[*fstree.Path]time.Time
	files   []*fstree.Path
	rest    bool
}

func (r *Receiver) applier(data []byte) *applier {
	return &applier{
		r: r, data: data, cursor: fstree.NewCursor(r.root), links: fstree.NewCursor(r.root), attributes: fstree.Attributes{Privileged: r.privileged},
		inherits: map[*fstree.Path]bool{}, touched: map[*fstree.Path]struct{}{}, times: map[*fstree.Path]time.Time{},
	}
}

func (a *applier) close() {
	a.cursor.Close()
	a.links.Close()
	wire.Recycle(a.buf)
	a.buf = nil
}

// entry applies one entry, and names it in an error.
func (a *applier) entry(e *vzpb.TreeEntry) (err error) {
	var path *fstree.Path
	isDir := e.Action == vzpb.TreeAction_TREE_ACTION_PUT && e.Mode&unix.S_IFMT == unix.S_IFDIR
	if len(e.Path) > 0 || e.Base != 0 {
		if path, err = a.r.dirs.parse(&a.paths, e.Base, e.Path, isDir || e.Action == vzpb.TreeAction_TREE_ACTION_SHORTCUT); err != nil {
			return fmt.Errorf("%s: %w", fstree.Quote(string(e.Path)), err)
		}
	}
	switch {
	case path == nil && isDir:
		if err = a.r.undo.protect(a.r.root, nil, e, !a.rehearsal); err == nil && !a.rehearsal {
			err = a.dirMeta(a.r.root, nil, e)
		}
	case path == nil:
		err = errors.New("the root must be a directory")
	case e.Action == vzpb.TreeAction_TREE_ACTION_SHORTCUT:
		a.r.dirs.shortcuts.Store(e.Shortcut, path)
	default:
		err = a.change(path, e)
	}
	if err != nil {
		return &fstree.Error{Path: path, Err: err}
	}
	return nil
}

// change does what an entry says. Whatever that is, only what is below the root is touched: the directory is resolved from the root's descriptor
// without following any link, and then there is one name in it.
func (a *applier) change(path *fstree.Path, e *vzpb.TreeEntry) error {
	name := path.Name()
	parent, err := a.parent(path.Parent())
	if fstree.Gone(err) && e.Action == vzpb.TreeAction_TREE_ACTION_DELETE {
		return nil
	}
	if err == nil {
		err = a.r.undo.protect(parent, path, e, !a.rehearsal)
	}
	if err == nil && e.Action == vzpb.TreeAction_TREE_ACTION_LINK {
		return a.link(parent, path, e)
	}
	if err == nil && a.rehearsal {
		return a.r.undo.vacate(e, true)
	}
	if err != nil {
		return err
	}
	switch e.Action {
	case vzpb.TreeAction_TREE_ACTION_PUT:
		return a.put(parent, path, e)
	case vzpb.TreeAction_TREE_ACTION_BEGIN:
		fd, err := a.create(parent, path, 0o600, e)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return a.r.hashes.follow(fd, &vzpb.TreeEntry{Action: e.Action}, nil)
	case vzpb.TreeAction_TREE_ACTION_WRITE, vzpb.TreeAction_TREE_ACTION_FINISH:
		return a.patch(parent, path, e)
	case vzpb.TreeAction_TREE_ACTION_DELETE:
		a.rest = true
		return fstree.RemoveAt(parent, name)
	case vzpb.TreeAction_TREE_ACTION_PARK:
		a.rest = true
		return a.r.parking(func(p *parking) error { return p.take(parent, name, e.Parked) })
	case vzpb.TreeAction_TREE_ACTION_UNPARK:
		defer a.r.numbers.named(parent, path)
		a.rest = true
		return a.r.parking(func(p *parking) error {
			if err := fstree.RemoveAt(parent, name); err != nil {
				return err
			}
			return p.give(parent, name, e.Parked)
		})
	}
	return fmt.Errorf("unknown action %d", e.Action)
}

// parent opens the directory of an entry.
func (a *applier) parent(dir *fstree.Path) (int, error) {
	fd, err := a.cursor.To(dir)
	if _, known := a.inherits[dir]; known || err != nil {
		return fd, err
	}
	has, err := a.attributes.List(fstree.File{FD: fd})
	a.inherits[dir], a.touched[dir] = slices.Contains(has, fstree.DefaultACL), struct{}{}
	return fd, err
}

func (a *applier) put(parent int, path *fstree.Path, e *vzpb.TreeEntry) error {
	if e.Mode&unix.S_IFMT != unix.S_IFREG {
		a.rest = true
	}
	switch e.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return a.directory(parent, path, e)
	case unix.S_IFREG:
		fd, err := a.create(parent, path, e.Mode&0o777, e)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if err = a.write(fd, e); err == nil {
			err = a.finish(fd, path, e, true)
		}
		return a.r.hashes.follow(fd, e, err)
	case unix.S_IFLNK:
		if len(e.Link) == 0 || len(e.Link) > maxPath {
			return fmt.Errorf("symbolic link of %d bytes", len(e.Link))
		}
		// Any text: nothing on this host ever follows it.
		return a.special(parent, path, e, func() error { return unix.Symlinkat(string(e.Link), parent, path.Name()) })
	case unix.S_IFCHR, unix.S_IFBLK:
		if err := fstree.CheckDevice(e.Mode, unix.Major(e.Rdev), unix.Minor(e.Rdev)); err != nil {
			return err
		}
		fallthrough
	case unix.S_IFIFO, unix.S_IFSOCK:
		return a.special(parent, path, e, func() error { return unix.Mknodat(parent, path.Name(), e.Mode&unix.S_IFMT|0o600, int(e.Rdev)) })
	}
	return fmt.Errorf("unknown kind of file %o", e.Mode)
}

// make makes something new under a name, in place of what has it now.
func (a *applier) make(parent int, name string, create func() error) error {
	if err := a.r.room.inode(); err != nil {
		return err
	}
	err := create()
	for tries := 0; errors.Is(err, unix.EEXIST) && tries < 3; tries++ {
		if err := fstree.RemoveAt(parent, name); err != nil {
			return err
		}
		err = create()
	}
	return err
}

// numbered returns a function that creates with the inode number of e, if that names one.
func (a *applier) numbered(path *fstree.Path, e *vzpb.TreeEntry, c creation) func() error {
	if e.Inode == 0 {
		return c.create
	}
	return func() error {
		if !a.r.keepInodes {
			return errors.New("inode numbers are kept only in an image")
		}
		if err := a.r.undo.vacate(e, false); err != nil {
			return err
		}
		return a.r.numbers.create(a.r.root, path, e.Inode, c)
	}
}

// create makes a new, empty regular file.
func (a *applier) create(parent int, path *fstree.Path, mode uint32, e *vzpb.TreeEntry) (fd int, err error) {
	name := path.Name()
	a.files = append(a.files, path)
	err = a.make(parent, name, a.numbered(path, e, creation{parent, name, func() (err error) {
		fd, err = unix.Openat(parent, name, a.r.hashes.access()|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, mode)
		return err
	}, &fd}))
	return fd, err
}

// patch changes the regular file that has the name.
func (a *applier) patch(parent int, path *fstree.Path, e *vzpb.TreeEntry) (err error) {
	a.files = append(a.files, path)
	fd, err := fstree.OpenBeneath(parent, path.Name(), a.r.hashes.access())
	if errors.Is(err, unix.ETXTBSY) {
		return a.patchProgram(parent, path, e)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return errors.New("content for something that is no regular file")
	}
	defer func() { err = a.r.hashes.follow(fd, e, err) }()
	if e.Action != vzpb.TreeAction_TREE_ACTION_WRITE && int64(e.Size) > st.Size { // before the holes: btrfs allocates the last block of a file that grows
		if err := unix.Ftruncate(fd, int64(e.Size)); err != nil {
			return err
		}
	}
	if err := a.write(fd, e); err != nil || e.Action == vzpb.TreeAction_TREE_ACTION_WRITE {
		return err
	}
	if e.Mode&unix.S_IFMT != unix.S_IFREG {
		return fmt.Errorf("a regular file of kind %o", e.Mode)
	}
	return a.finish(fd, path, e, false)
}

// write puts the extents of e, whose content comes next in the batch, into the file.
func (a *applier) write(fd int, e *vzpb.TreeEntry) error {
	if a.r.lent != nil {
		return a.share(fd, e)
	}
	return a.eachExtent(e, func(off, size uint64, content []byte) error {
		if content == nil {
			return punch(fd, int64(off), int64(size))
		}
		if err := a.r.room.bytes(off, size); err != nil {
			return err
		}
		return fstree.File{FD: fd}.WriteAt(content, int64(off))
	})
}

// eachExtent takes their content from the batch. A hole has none.
func (a *applier) eachExtent(e *vzpb.TreeEntry, put func(off, size uint64, content []byte) error) error {
	if len(e.Extents)%2 != 0 {
		return errors.New("half an extent")
	}
	if len(e.Known) > 0 {
		batch := a.data
		defer func() { a.data = batch }()
		var err error
		if a.data, e.Extents, err = a.reuse(e); err != nil {
			return err
		}
	}
	end := uint64(0)
	for i := 0; i < len(e.Extents); i += 2 {
		off, size, hole := end+e.Extents[i], e.Extents[i+1]>>1, e.Extents[i+1]&1 != 0
		if off < end || size == 0 || off+size < off || off+size > math.MaxInt64 {
			return fmt.Errorf("extent of %d bytes at %d", size, off)
		}
		end = off + size
		if hole {
			if err := put(off, size, nil); err != nil {
				return err
			}
			continue
		}
		if size > uint64(len(a.data)) {
			return fmt.Errorf("extent of %d bytes, %d came", size, len(a.data))
		}
		if e.Action != vzpb.TreeAction_TREE_ACTION_WRITE && end > e.Size {
			return fmt.Errorf("content up to %d of %d announced bytes", end, e.Size)
		}
		if err := put(off, size, a.data[:size]); err != nil {
			return err
		}
		a.data = a.data[size:]
	}
	return nil
}

// punch makes a hole; a file system without them gets zeros where the file has something.
func punch(fd int, off, size int64) error {
	err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, size)
	if err != unix.EOPNOTSUPP {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	for end := min(off+size, st.Size); off < end; off += int64(len(zeroPage)) {
		if err := (fstree.File{FD: fd}).WriteAt(zeroPage[:min(int64(len(zeroPage)), end-off)], off); err != nil {
			return err
		}
	}
	return nil
}

// finish gives the file its size, owner, mode, xattrs and times.
func (a *applier) finish(fd int, path *fstree.Path, e *vzpb.TreeEntry, fresh bool) error {
	if e.Size > math.MaxInt64 {
		return fmt.Errorf("%d bytes", e.Size)
	}
	// What was written last need not have been the end.
	if n := len(e.Extents); !fresh || n != 2 || e.Extents[0] != 0 || e.Extents[1] != e.Size*2 {
		if !fresh || e.Size > 0 || a.r.lent != nil {
			if err := unix.Ftruncate(fd, int64(e.Size)); err != nil {
				return err
			}
		}
	}
	f := fstree.File{FD: fd}
	if err := a.setMeta(f, fresh && !a.inherits[path.Parent()], e); err != nil {
		return err
	}
	return f.SetMtime(mtimeOf(e))
}

func (a *applier) directory(parent int, path *fstree.Path, e *vzpb.TreeEntry) error {
	name := path.Name()
	f, err := fstree.OpenFile(parent, name, unix.S_IFDIR)
	if fstree.Gone(err) {
		if err := a.make(parent, name, a.numbered(path, e, creation{parent, name, func() error { return unix.Mkdirat(parent, name, 0o700) }, nil})); err != nil {
			return err
		}
		f, err = fstree.OpenFile(parent, name, unix.S_IFDIR)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return a.dirMeta(f.FD, path, e)
}

func (a *applier) dirMeta(fd int, path *fstree.Path, e *vzpb.TreeEntry) error {
	a.times[path], a.touched[path] = mtimeOf(e), struct{}{}
	delete(a.inherits, path) // its ACL may be another one now
	return a.setMeta(fstree.File{FD: fd}, false, e)
}

// special makes an entry that is neither a directory nor a regular file.
func (a *applier) special(parent int, path *fstree.Path, e *vzpb.TreeEntry, create func() error) error {
	name := path.Name()
	stays := a.stays(parent, name, e)
	if !stays {
		if err := a.make(parent, name, a.numbered(path, e, creation{parent, name, create, nil})); err != nil {
			return err
		}
	}
	f, err := fstree.OpenFile(parent, name, e.Mode)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := a.setMeta(f, !stays && !a.inherits[path.Parent()], e); err != nil {
		return err
	}
	return f.SetMtime(mtimeOf(e))
}

// stays tells whether the FIFO or socket that has a name can become e. A twin may have it open. An undo log expects a new one.
func (a *applier) stays(parent int, name string, e *vzpb.TreeEntry) bool {
	var st unix.Stat_t
	kind := e.Mode & unix.S_IFMT
	return (kind == unix.S_IFIFO || kind == unix.S_IFSOCK) && a.r.undo == nil && statAt(parent, name)(&st) == nil &&
		st.Mode&unix.S_IFMT == kind && st.Nlink == 1 && (e.Inode == 0 || e.Inode == st.Ino)
}

// link makes path another name of what the entry's link leads to; if that is a symbolic link, of the link itself.
func (a *applier) link(parent int, path *fstree.Path, e *vzpb.TreeEntry) error {
	a.rest = true
	to, err := a.r.dirs.parse(&a.linked, e.LinkBase, e.Link, false)
	if err != nil {
		return err
	}
	if !a.rehearsal {
		defer a.r.numbers.named(parent, path)
	}
	return a.linkTo(parent, path.Name(), to)
}

func (a *applier) linkTo(parent int, name string, to *fstree.Path) error {
	from, err := a.links.To(to.Parent())
	if err == nil {
		err = a.r.undo.linking(from, to, !a.rehearsal)
	}
	if err != nil || a.rehearsal {
		return err
	}
	var want, have unix.Stat_t
	if err := unix.Fstatat(from, to.Name(), &want, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if want.Mode&unix.S_IFMT == unix.S_IFDIR {
		return fmt.Errorf("hard link to the directory %v", to)
	}
	err = unix.Fstatat(parent, name, &have, unix.AT_SYMLINK_NOFOLLOW)
	if err == nil && have.Ino == want.Ino && have.Dev == want.Dev {
		return nil
	}
	defer a.r.hashes.renamed(want.Ino, statAt(from, to.Name()))
	return a.make(parent, name, func() error {
		return fstree.IntoDir(parent, func() error { return unix.Linkat(from, to.Name(), parent, name, 0) })
	})
}

// setMeta sets owner, mode and xattrs of an opened file. bare: it has no xattrs yet.
func (a *applier) setMeta(f fstree.File, bare bool, e *vzpb.TreeEntry) error {
	xattrs := xattrsOf(e)
	if e.Mode&unix.S_IFMT != unix.S_IFDIR {
		if err := a.r.ids.CheckPowers(e.Mode, e.Uid, e.Gid, xattrs); err != nil {
			return err
		}
	}
	if err := f.SetOwnerAndMode(e.Uid, e.Gid, e.Mode); err != nil || bare && len(xattrs) == 0 {
		return err
	}
	return a.attributes.Replace(f, xattrs)
}
