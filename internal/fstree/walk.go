package fstree

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// OpenRoot opens the top of a tree, which may be named by a symbolic link.
func OpenRoot(dir string) (int, error) {
	fd, err := unix.Open(dir, dirFlags|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: dir, Err: err}
	}
	return fd, nil
}

// ReadNames lists an opened directory from its beginning, in no order. buf is scratch space.
func ReadNames(dir int, buf []byte) (names []string, err error) {
	if _, err := unix.Seek(dir, 0, 0); err != nil {
		return nil, err
	}
	for {
		n, err := unix.ReadDirent(dir, buf)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n == 0 {
			return names, err
		}
		_, _, names = unix.ParseDirent(buf[:n], -1, names)
	}
}

// traversal visits each name below a directory, depth first and by name.
type traversal struct {
	cursor *Cursor
	// enter is called for each name, with its opened directory. It tells whether to descend.
	enter func(dir int, p *Path) (bool, error)
	// leave, which may be nil, is called in the same way after what is below a directory.
	leave func(dir int, p *Path) error
	// skip, which may be nil, tells the errors after which the next name follows.
	skip func(*Path, error) bool
}

// Traverse calls enter for each name below an opened directory, and descends where that says so. leave, which may be nil, is called for those
// directories after what is in them. Both get the opened directory that the name is in.
func Traverse(ctx context.Context, root int, enter func(dir int, p *Path) (bool, error), leave func(dir int, p *Path) error) error {
	t := traversal{cursor: NewCursor(root), enter: enter, leave: leave}
	defer t.cursor.Close()
	return t.run(ctx, nil)
}

func skipGone(_ *Path, err error) bool { return Gone(err) }

func (t traversal) run(ctx context.Context, top *Path) error {
	type level struct {
		dir   *Path
		names []string // that are left
	}
	var stack []level
	buf := make([]byte, 32<<10)
	descend := func(p *Path) error {
		fd, err := t.cursor.To(p)
		if err != nil {
			return err
		}
		names, err := ReadNames(fd, buf)
		slices.Sort(names) // so that an archive changes no more than the tree
		stack = append(stack, level{p, names})
		return err
	}
	step := func() (*Path, error) {
		l := &stack[len(stack)-1]
		if p := l.dir; len(l.names) == 0 {
			if stack = stack[:len(stack)-1]; t.leave == nil || len(stack) == 0 {
				return p, nil
			}
			dir, err := t.cursor.To(p.Parent())
			if err != nil {
				return p, err
			}
			return p, t.leave(dir, p)
		}
		p := l.dir.Join(l.names[0])
		l.names = l.names[1:]
		dir, err := t.cursor.To(l.dir)
		if err != nil {
			return p, err
		}
		if below, err := t.enter(dir, p); err != nil || !below {
			return p, err
		}
		return p, descend(p)
	}
	for p, err := top, descend(top); ; p, err = step() {
		if named := new(Error); err != nil && (t.skip == nil || !t.skip(p, err)) {
			if errors.As(err, &named) {
				return err
			}
			return &Error{p, err}
		}
		if err := ctx.Err(); err != nil || len(stack) == 0 {
			return err
		}
	}
}

// WalkOptions say how a tree is read.
type WalkOptions struct {
	Privileged bool // see [Carried]
	// Mount, if not nil, is asked at each mount whether its files are part of the tree. If nil, a mount ends the walk with [ErrMount].
	Mount func(*Path) bool
	// Skip, which may be nil, is a directory that is not part of the tree.
	Skip fs.FileInfo
	// Omit, which may be nil, tells the entries below the root that are left out, with all that is in them.
	Omit func(*Path) bool
	// Changing says that others change the tree meanwhile: what vanishes is passed over.
	Changing bool
}

type inode struct{ dev, ino uint64 }

func inodeOf(st *unix.Stat_t) inode { return inode{uint64(st.Dev), st.Ino} }

// Walk calls visit for the directory dir and each entry below it: depth first and by name. An entry's Data can be read until visit returns.
// Errors name their entry.
func Walk(ctx context.Context, dir string, o WalkOptions, visit func(*Entry) error) error {
	root, err := OpenRoot(dir)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	w := walker{opt: o, visit: visit, attributes: Attributes{Privileged: o.Privileged}, links: map[inode]*Path{}}
	if _, err := w.entry(root, nil); err != nil {
		return &Error{nil, err}
	}
	t := traversal{cursor: NewCursor(root), enter: w.entry}
	defer t.cursor.Close()
	if t.cursor.mounts = o.Mount != nil; o.Changing {
		t.skip = skipGone
	}
	return t.run(ctx, nil)
}

type walker struct {
	opt        WalkOptions
	visit      func(*Entry) error
	attributes Attributes
	links      map[inode]*Path // the first name of each file that has several
}

func (w *walker) entry(dir int, p *Path) (descend bool, err error) {
	if p != nil && w.opt.Omit != nil && w.opt.Omit(p) {
		return false, nil
	}
	var st unix.Stat_t
	if err := unix.Fstatat(dir, p.Name(), &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return false, err
	}
	if w.opt.Skip != nil && inodeOf(&st) == inodeOfInfo(w.opt.Skip) {
		return false, nil
	}
	e := &Entry{Path: p, Mode: uint32(st.Mode), UID: st.Uid, GID: st.Gid, Mtime: time.Unix(st.Mtim.Unix())}
	descend = e.IsDir()
	f, err := openFile(dir, p.Name(), e.Mode, false)
	if err == ErrMount && w.opt.Mount != nil {
		descend = descend && w.opt.Mount(p)
		f, err = openFile(dir, p.Name(), e.Mode, true)
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	if id := inodeOf(&st); !e.IsDir() && st.Nlink > 1 {
		if first, ok := w.links[id]; ok {
			return false, w.visit(&Entry{Path: p, Link: first, Mode: e.Mode, UID: e.UID, GID: e.GID, Mtime: e.Mtime})
		}
		w.links[id] = p
	}
	switch e.Type() {
	case unix.S_IFREG:
		if e.Size, e.Extents = st.Size, Whole(st.Size); st.Blocks*512 < st.Size {
			e.Extents = f.Extents(st.Size)
		}
		e.Data = f.Data(e.Extents)
	case unix.S_IFLNK:
		e.Target, err = Readlink(dir, p.Name())
	case unix.S_IFCHR, unix.S_IFBLK:
		e.Major, e.Minor = unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev))
	}
	if err == nil {
		e.Xattrs, err = w.attributes.Read(f)
	}
	if err != nil {
		return false, err
	}
	return descend, w.visit(e)
}

func inodeOfInfo(fi fs.FileInfo) inode {
	st := fi.Sys().(*syscall.Stat_t)
	return inode{uint64(st.Dev), st.Ino}
}

// Readlink returns the text of a symbolic link in a directory.
func Readlink(dir int, name string) (string, error) {
	var buf [4096]byte // the kernel's limit
	n, err := unix.Readlinkat(dir, name, buf[:])
	return string(buf[:max(n, 0)]), err
}

// Usage is what a tree takes on its disk.
type Usage struct{ Bytes, Inodes uint64 }

// Measure adds up blocks, not lengths, of an opened directory and what is below it; each file once, and no mount. The tree may change meanwhile.
func Measure(ctx context.Context, root int) (u Usage, err error) {
	own, err := OpenBeneath(root, ".", dirFlags) // others may be listing root
	if err != nil {
		return u, err
	}
	defer unix.Close(own)
	seen := map[inode]bool{}
	t := traversal{cursor: NewCursor(own), skip: func(_ *Path, err error) bool { return Gone(err) || err == ErrMount }}
	defer t.cursor.Close()
	t.enter = func(dir int, p *Path) (bool, error) {
		var st unix.Stat_t
		if err := unix.Fstatat(dir, p.Name(), &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return false, err
		}
		isDir := st.Mode&unix.S_IFMT == unix.S_IFDIR
		if !isDir && st.Nlink > 1 {
			if seen[inodeOf(&st)] {
				return false, nil
			}
			seen[inodeOf(&st)] = true
		}
		u.Bytes, u.Inodes = u.Bytes+uint64(st.Blocks)*512, u.Inodes+1
		return isDir, nil
	}
	if _, err = t.enter(own, nil); err == nil {
		err = t.run(ctx, nil)
	}
	return u, err
}

// MeasureDir is [Measure] for a directory's path.
func MeasureDir(ctx context.Context, dir string) (Usage, error) {
	root, err := OpenRoot(dir)
	if err != nil {
		return Usage{}, err
	}
	defer unix.Close(root)
	return Measure(ctx, root)
}
