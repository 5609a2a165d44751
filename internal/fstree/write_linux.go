package fstree

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// WriteOptions say how a tree is written.
type WriteOptions struct {
	Owner uint32 // of directories that no entry names
	// Unsupported, if not nil, is told of each attribute that the file system cannot store, and the entry is made without it. If nil, that
	// is an error.
	Unsupported func(*Error)
}

// Writer makes entries below a directory that nobody else changes. An entry takes the place of whatever has its name, as with tar: a directory
// stays with its content if the entry is one, and must be empty if not. Relative symbolic links above an entry are followed within the tree.
type Writer struct {
	ctx        context.Context
	opt        WriteOptions
	root       int
	cursor     *Cursor
	links      *Cursor // at the earlier names of hard links
	index      Index   // of directories that were reached through a symbolic link
	attributes Attributes
	dirs       []lateMeta
	buf        []byte
	room       *Meter
}

// lateMeta is what a directory gets when everything is in it. Until then its time would move, and new files would inherit the ACL.
type lateMeta struct {
	path  *Path
	mtime time.Time
	acl   []byte
}

// NewWriter writes into a directory that exists. Call Finish after the last entry, and Close in any case. Nothing is synced.
// It keeps the room of [WithRooms].
func NewWriter(ctx context.Context, dir string, o WriteOptions) (*Writer, error) {
	root, err := OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &Writer{ctx: ctx, opt: o, root: root, cursor: NewCursor(root), links: NewCursor(root), attributes: Attributes{Privileged: true},
		room: NewMeter(ctx, dir)}, nil
}

// Close releases the directory.
func (w *Writer) Close() {
	w.cursor.Close()
	w.links.Close()
	unix.Close(w.root)
}

// Add makes an entry, of any type and with any attribute that a privileged container may have. The error does not name the entry.
func (w *Writer) Add(e *Entry) error {
	if e.Path == nil && !e.IsDir() {
		return errors.New("the root must be a directory")
	}
	if e.Removed {
		return w.remove(e.Path)
	}
	dir, p, err := w.parent(w.cursor, e.Path, true)
	if err != nil {
		return err
	}
	if e.Link != nil {
		if err := w.room.Take(2*MaxName, 0); err != nil {
			return err
		}
		return w.link(dir, p.name, e.Link)
	}
	f, err := w.create(dir, p.Name(), e)
	if err != nil {
		return err
	}
	if e.IsRegular() {
		err = w.content(f, e)
	}
	if err == nil {
		err = w.meta(f, p, e)
	}
	return errors.Join(err, unix.Close(f.FD)) // NFS reports failed writes here
}

// remove follows no symbolic link above the entry.
func (w *Writer) remove(p *Path) error {
	dir, err := w.cursor.To(p.Parent())
	if Gone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	w.links.Close() // it may be in there
	return RemoveAt(dir, p.Name())
}

func (w *Writer) create(dir int, name string, e *Entry) (f File, err error) {
	size := blockSize // the inode, the name, and a directory's or a link's content
	for _, x := range e.Xattrs {
		size += len(x.Name) + len(x.Value)
	}
	if err := w.room.Take(blocks(size), 1); err != nil {
		return f, err
	}
	if e.IsDir() {
		if err := unix.Mkdirat(dir, name, 0o700); err == nil || err == unix.EEXIST {
			if f, err := OpenFile(dir, name, e.Mode); !Gone(err) {
				return f, err
			}
		}
	}
	err = w.replace(dir, name, func() (err error) {
		switch e.Type() {
		case unix.S_IFREG:
			f.FD, err = unix.Openat(dir, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
			return err
		case unix.S_IFDIR:
			return unix.Mkdirat(dir, name, 0o700)
		case unix.S_IFLNK:
			return unix.Symlinkat(e.Target, dir, name)
		}
		return unix.Mknodat(dir, name, e.Type()|0o600, int(unix.Mkdev(e.Major, e.Minor)))
	})
	if err != nil || e.IsRegular() {
		return f, err
	}
	return OpenFile(dir, name, e.Mode)
}

func (w *Writer) replace(dir int, name string, create func() error) error {
	err := create()
	if err != unix.EEXIST {
		return err
	}
	if err = unix.Unlinkat(dir, name, 0); err == unix.EISDIR {
		w.links.Close() // it may be in there
		err = unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
	}
	if err != nil {
		return err
	}
	return create()
}

func (w *Writer) link(dir int, name string, first *Path) error {
	var want, have unix.Stat_t
	from, _, err := w.parent(w.links, first, false)
	if err == nil {
		err = unix.Fstatat(from, first.name, &want, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err == nil && (unix.Fstatat(dir, name, &have, unix.AT_SYMLINK_NOFOLLOW) != nil || inodeOf(&have) != inodeOf(&want)) {
		err = w.replace(dir, name, func() error {
			from, _, err := w.parent(w.links, first, false)
			if err != nil {
				return err
			}
			return unix.Linkat(from, first.name, dir, name, 0)
		})
	}
	if err != nil {
		return fmt.Errorf("hard link to %v: %w", first, err)
	}
	return nil
}

// parent opens the directory that p is in, and returns p without symbolic links. With create it makes directories that are missing.
func (w *Writer) parent(c *Cursor, p *Path, create bool) (dir int, real *Path, err error) {
	if dir, err = c.To(p.Parent()); !Gone(err) {
		return dir, p, err
	}
	const maxLinks = 40 // as in the kernel
	at, links := c.top().path, 0
	var todo []*Path // the next one is last. Only its name counts, unless it is in at
	for q := p.parent; q != at; q = q.parent {
		todo = append(todo, q)
	}
	for len(todo) > 0 {
		next := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		switch {
		case next.name == "" || next.name == ".":
			continue
		case next.name == ".." && at == nil:
			return -1, nil, errEscapes
		case next.name == "..":
			at = at.parent
			continue
		}
		target, err := w.step(c, at, next.name, create)
		switch {
		case err != nil:
		case target == "" && next.parent == at:
			at = next
		case target == "":
			at, err = w.index.Dir(at, next.name)
		case target[0] == '/':
			err = errEscapes
		case links == maxLinks:
			err = unix.ELOOP
		default:
			links++
			for _, name := range slices.Backward(strings.Split(target, "/")) {
				todo = append(todo, (*Path)(nil).Join(name))
			}
		}
		if err != nil {
			return -1, nil, fmt.Errorf("%v: %w", at.Join(next.name), err)
		}
	}
	if dir, err = c.To(at); at != p.parent {
		p = at.Join(p.name)
	}
	return dir, p, err
}

var errEscapes = errors.New("a symbolic link escapes from the root")

// step looks at a name that has to be a directory. If it is a symbolic link, its text is returned.
func (w *Writer) step(c *Cursor, in *Path, name string, create bool) (target string, err error) {
	dir, err := c.To(in)
	if err != nil {
		return "", err
	}
	var st unix.Stat_t
	switch err := unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW); {
	case err == unix.ENOENT && create:
		f, err := w.create(dir, name, &Entry{Mode: unix.S_IFDIR})
		if err != nil {
			return "", err
		}
		defer f.Close()
		return "", f.SetOwnerAndMode(w.opt.Owner, w.opt.Owner, 0o755)
	case err != nil || st.Mode&unix.S_IFMT == unix.S_IFDIR:
		return "", err
	case st.Mode&unix.S_IFMT == unix.S_IFLNK:
		return Readlink(dir, name)
	}
	return "", unix.ENOTDIR
}

// zeroBlock is the unit in which zeros become holes.
var zeroBlock [64 << 10]byte

// content shares the blocks of a file where the file system has reflinks, and else writes its extents.
func (w *Writer) content(f File, e *Entry) error {
	if from, ok := e.Data.(*fileData); e.Size == 0 || ok && Reflink(f.FD, from.FD) == nil {
		return nil
	}
	if w.buf == nil {
		w.buf = make([]byte, len(zeroBlock))
	}
	written := int64(0)
	for _, x := range e.Extents {
		for at, end := x.Offset, x.Offset+x.Length; at < end; {
			p := w.buf[:min(int64(len(w.buf))-at%int64(len(w.buf)), end-at)]
			if n, err := io.ReadFull(e.Data, p); err != nil {
				if err == io.EOF {
					err = io.ErrUnexpectedEOF
				}
				return fmt.Errorf("at byte %d of %d: %w", at+int64(n), e.Size, err)
			}
			if err := w.ctx.Err(); err != nil {
				return err
			}
			if !bytes.Equal(p, zeroBlock[:len(p)]) {
				if err := w.room.Take(blocks(len(p)+int(at%blockSize)), 0); err != nil {
					return err
				}
				if err := f.WriteAt(p, at); err != nil {
					return err
				}
				written = at + int64(len(p))
			}
			at += int64(len(p))
		}
	}
	if written == e.Size {
		return nil
	}
	return unix.Ftruncate(f.FD, e.Size)
}

// WriteAt writes all of p.
func (f File) WriteAt(p []byte, off int64) error {
	for len(p) > 0 {
		n, err := unix.Pwrite(f.FD, p, off)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return err
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}

func (w *Writer) meta(f File, p *Path, e *Entry) error {
	if err := f.SetOwnerAndMode(e.UID, e.GID, e.Mode); err != nil {
		return err
	}
	late := lateMeta{path: p, mtime: e.Mtime}
	if e.IsDir() { // it may have been there before
		if err := w.attributes.Replace(f, nil); err != nil {
			return err
		}
	}
	for _, x := range e.Xattrs {
		if x.Name == DefaultACL && e.IsDir() {
			late.acl = x.Value
			continue
		}
		err := f.setXattr(x)
		if w.goesWithout(p, err) {
			if err = nil; x.Name == AccessACL {
				err = f.SetOwnerAndMode(e.UID, e.GID, withoutACL(e.Mode, x.Value))
			}
		}
		if err != nil {
			return err
		}
	}
	if e.IsDir() {
		w.dirs = append(w.dirs, late)
		return nil
	}
	return f.SetMtime(e.Mtime)
}

func (w *Writer) goesWithout(p *Path, err error) bool {
	if !errors.Is(err, ErrUnsupported) || w.opt.Unsupported == nil {
		return false
	}
	w.opt.Unsupported(&Error{p, err})
	return true
}

// Finish completes the directories. Of several entries for one, the last counts.
func (w *Writer) Finish() error {
	last := make(map[*Path]int, len(w.dirs))
	for i, d := range w.dirs {
		last[d.path] = i
	}
	for i, d := range w.dirs {
		if last[d.path] != i {
			continue
		}
		fd, err := w.cursor.To(d.path)
		if Gone(err) {
			continue // a later entry has taken its place
		}
		f := File{FD: fd}
		if err == nil && d.acl != nil {
			err = w.room.Take(blocks(len(d.acl)), 0)
		}
		if err == nil && d.acl != nil {
			if err = f.setXattr(Xattr{DefaultACL, d.acl}); w.goesWithout(d.path, err) {
				err = nil
			}
		}
		if err == nil {
			err = f.SetMtime(d.mtime)
		}
		if err != nil {
			return &Error{d.path, err}
		}
	}
	return nil
}

// Copy copies the tree from into the empty directory to, which also gets from's own metadata. Inode numbers are not kept.
func Copy(ctx context.Context, from, to string, ids Shift) error {
	w, err := NewWriter(ctx, to, WriteOptions{})
	if err != nil {
		return err
	}
	defer w.Close()
	err = Walk(ctx, from, WalkOptions{Privileged: true}, func(e *Entry) error {
		if err := ids.Apply(e); err != nil {
			return err
		}
		return w.Add(e)
	})
	if err != nil {
		return err
	}
	return w.Finish()
}
