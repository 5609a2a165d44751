package rootsync

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// protectMisplaced logs the misplaced entries that a commit has made part of the base. Called as renumber is.
func (r *Receiver) protectMisplaced() error {
	if r.undo == nil {
		return nil
	}
	c := fstree.NewCursor(r.root)
	defer c.Close()
	for have, m := range r.numbers.misplaced {
		paths, _ := r.namesOf(have, m.paths)
		for _, path := range paths {
			parent, err := c.To(path.Parent())
			if err == nil {
				err = r.undo.protect(parent, path, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_DELETE}, false)
			}
			if err != nil {
				return &fstree.Error{Path: path, Err: err}
			}
		}
	}
	return r.undo.sync()
}

// renumber copies each misplaced entry to its own number, if that is free by now. Called with mu held, when no batch is being applied.
func (r *Receiver) renumber() (err error) {
	n := &r.numbers
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.goal == nil {
		return nil
	}
	defer func() { err = errors.Join(err, n.stepAside()) }()
	// An entry may sit on the number of another. Moving it frees that; in a cycle one has to step aside first.
	stepped := map[*misplaced]bool{}
	for progress := true; progress; {
		progress = false
		for _, have := range slices.Sorted(maps.Keys(n.misplaced)) {
			if m := n.misplaced[have]; m != nil {
				moved, err := r.relocate(have, m, false)
				if err != nil {
					return fmt.Errorf("give %v its inode number: %w", m.paths[0], err)
				}
				progress = progress || moved
			}
		}
		for _, m := range n.misplaced {
			if blocker := n.misplaced[m.want]; !progress && blocker != nil && !stepped[blocker] {
				stepped[blocker], progress = true, true
				if _, err := r.relocate(m.want, blocker, true); err != nil {
					return fmt.Errorf("give %v its inode number: %w", m.paths[0], err)
				}
			}
		}
	}
	if len(n.misplaced) == 0 {
		n.spare = 0
	}
	return n.aim(0)
}

// relocate replaces the entry that has a number by a copy with the number that it wants; with aside, with any other. It tells whether
// the number that it had is free now.
func (r *Receiver) relocate(have uint64, m *misplaced, aside bool) (freed bool, err error) {
	n := &r.numbers
	paths, st := r.namesOf(have, m.paths)
	if len(paths) == 0 {
		delete(n.misplaced, have)
		return true, nil
	}
	if m.paths = paths; !aside && r.undo != nil && r.undo.pins[m.want] != nil {
		return false, nil
	}
	dir, name := paths[0].Parent(), paths[0].Name()
	parent, err := r.open(dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return false, err
	}
	defer unix.Close(parent)
	temp := ".renumber-" + rand.Text()
	if err := r.undo.making(parent, dir.Join(temp)); err != nil {
		return false, err
	}
	c := creation{parent: parent, name: temp, create: func() error { return makeLike(parent, name, temp, &st) }}
	goal := m.want
	if aside {
		goal = n.nextSpare()
	}
	r.touched[dir], r.rest = struct{}{}, true
	got, err := n.at(goal, c)
	if err != nil {
		return false, err
	}
	if got != m.want && !aside {
		return false, c.undo()
	}
	spoiled := metaOf(&st).dir()
	release := func(off, end int64) error {
		spoiled = true
		return r.release(parent, paths[0], off, end)
	}
	if err := takeOver(parent, name, temp, &st, release); err != nil {
		if spoiled { // each may have a part, so this is no error to try again after
			r.hashes.renamed(0, statAt(parent, name)) // forgets it
			return false, errors.New(err.Error())
		}
		return false, errors.Join(err, c.undo())
	}
	for _, path := range paths[1:] {
		if err := r.relink(parent, temp, path); err != nil {
			return false, errors.New(err.Error()) // likewise
		}
	}
	if delete(n.misplaced, have); got != m.want {
		n.misplaced[got] = m
	}
	defer r.hashes.renamed(have, statAt(parent, name))
	return true, unix.Renameat(parent, temp, parent, name)
}

// namesOf returns those of paths that still lead to an inode.
func (r *Receiver) namesOf(inode uint64, paths []*fstree.Path) (names []*fstree.Path, st unix.Stat_t) {
	fstree.SortPaths(paths)
	for _, path := range slices.CompactFunc(slices.Clone(paths), func(a, b *fstree.Path) bool { return *a == *b }) {
		fd, err := r.open(path, unix.O_PATH)
		if err != nil {
			continue
		}
		var now unix.Stat_t
		if unix.Fstat(fd, &now) == nil && now.Ino == inode {
			names, st = append(names, path), now
		}
		unix.Close(fd)
	}
	return names, st
}

// relink makes path a name of what is called name in parent.
func (r *Receiver) relink(parent int, name string, path *fstree.Path) error {
	dir, base := path.Parent(), path.Name()
	other, err := r.open(dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(other)
	r.touched[dir] = struct{}{}
	if err := unix.Unlinkat(other, base, 0); err != nil {
		return err
	}
	return unix.Linkat(parent, name, other, base, 0)
}

// makeLike makes an empty entry of the kind of another.
func makeLike(parent int, old, name string, st *unix.Stat_t) error {
	switch kind := st.Mode & unix.S_IFMT; kind {
	case unix.S_IFDIR:
		return unix.Mkdirat(parent, name, 0o700)
	case unix.S_IFLNK:
		target, err := fstree.Readlink(parent, old)
		if err != nil {
			return err
		}
		return unix.Symlinkat(target, parent, name)
	default:
		return unix.Mknodat(parent, name, kind|0o600, int(st.Rdev))
	}
}

// takeOver gives the entry name the content and metadata of old.
func takeOver(parent int, old, name string, st *unix.Stat_t, release func(off, end int64) error) error {
	kind := st.Mode & unix.S_IFMT
	read, write := unix.O_PATH, unix.O_PATH
	switch kind {
	case unix.S_IFDIR:
		read, write = unix.O_RDONLY, unix.O_RDONLY
	case unix.S_IFREG:
		read, write = unix.O_RDONLY, unix.O_WRONLY
	}
	from, err := fstree.OpenBeneath(parent, old, read)
	if err != nil {
		return err
	}
	src := os.NewFile(uintptr(from), old)
	defer src.Close()
	to, err := fstree.OpenBeneath(parent, name, write)
	if err != nil {
		return err
	}
	dst := os.NewFile(uintptr(to), name)
	defer dst.Close()
	attributes := fstree.Attributes{Privileged: true}
	xattrs, err := attributes.Read(fstree.File{FD: from, PathOnly: read == unix.O_PATH}) // first: a release drops capabilities
	if err != nil {
		return err
	}
	switch kind {
	case unix.S_IFDIR:
		err = moveEntries(src, dst)
	case unix.S_IFREG:
		err = copyData(src, dst, st.Size, release)
	}
	if err != nil {
		return err
	}
	made := fstree.File{FD: to, PathOnly: write == unix.O_PATH}
	return errors.Join(made.SetOwnerAndMode(st.Uid, st.Gid, st.Mode), attributes.Replace(made, xattrs), made.SetMtime(time.Unix(st.Mtim.Unix())))
}

func moveEntries(from, to *os.File) error {
	names, err := from.Readdirnames(-1)
	for _, name := range names {
		err = errors.Join(err, unix.Renameat(int(from.Fd()), name, int(to.Fd()), name))
	}
	return err
}

// copyData keeps holes. If there is no room for both files, it has what is copied released from the original.
func copyData(from, to *os.File, size int64, release func(off, end int64) error) error {
	released := int64(0)
	for _, x := range (fstree.File{FD: int(from.Fd())}).Extents(size) {
		for off, end := x.Offset, x.Offset+x.Length; ; released = off {
			n, err := io.Copy(io.NewOffsetWriter(to, off), io.NewSectionReader(from, off, end-off))
			if err == nil {
				break
			}
			if off += n; !NoRoom(err) || (fstree.File{FD: int(from.Fd())}).NextData(released, off) >= off {
				return err
			}
			if err := release(released, off); err != nil {
				return err
			}
		}
	}
	if released > 0 { // the metadata may need a block
		if err := release(released, size); err != nil {
			return err
		}
	}
	return to.Truncate(size)
}

// release frees a part of a file that is being replaced by its copy.
func (r *Receiver) release(parent int, path *fstree.Path, off, end int64) error {
	hole := &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_WRITE, Extents: []uint64{uint64(off), uint64(end-off)<<1 | 1}}
	if err := r.undo.protect(parent, path, hole, true); err != nil {
		return err
	}
	fd, err := fstree.OpenBeneath(parent, path.Name(), unix.O_WRONLY)
	if err != nil {
		return err
	}
	return errors.Join(punch(fd, off, end-off), unix.Close(fd), unix.Syncfs(r.root))
}
