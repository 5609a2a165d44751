package rootsync

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Rollback durably returns the tree at root to the base of an undo log. If it is interrupted, it can be repeated. Afterwards note durably that
// the log is used up, and call [DiscardUndo].
func Rollback(ctx context.Context, root string, limits Limits, log string) error {
	file, err := os.Open(log)
	if err != nil {
		return err
	}
	defer file.Close()
	r, err := openReceiver(root, Limits{OwnFileSystem: limits.OwnFileSystem, Privileged: limits.Privileged})
	if err != nil {
		return err
	}
	defer r.Close()
	b := &rollback{r: r, log: file, spots: []*fstree.Path{nil}, names: map[*fstree.Path]*former{}, objects: map[uint64]*former{}}
	// A receiver that was killed may have left records in the page cache. They must not get lost once they were acted on.
	if err := errors.Join(file.Sync(), b.read()); err != nil {
		return fmt.Errorf("%s: %w", log, err)
	}
	for _, step := range []func(context.Context, *applier) error{b.remove, b.locate, b.shrink, b.name, b.fill} {
		a := r.applier(nil)
		err := step(ctx, a)
		if a.close(); err != nil {
			return fmt.Errorf("roll back: %w", err)
		}
	}
	return os.NewSyscallError("syncfs", unix.Syncfs(r.root))
}

type rollback struct {
	r       *Receiver
	log     *os.File
	spots   []*fstree.Path
	names   map[*fstree.Path]*former // nil: the base had nothing there
	objects map[uint64]*former
}

// former is an inode of the base.
type former struct {
	entry   *vzpb.TreeEntry
	linked  bool
	content []int64 // where its records begin in the log
	path    *fstree.Path
	gone    bool // it is not at path, and has to be made anew
}

func (o *former) is(kind uint32) bool { return o.entry.Mode&unix.S_IFMT == kind }

func (b *rollback) read() error {
	in := bufio.NewReaderSize(b.log, readSize)
	for at := int64(0); ; {
		var rec vzpb.TreeUndo
		size, err := readRecord(in, &rec)
		if err == io.EOF || err == errTorn {
			return nil
		}
		if err != nil {
			return err
		}
		if rec.Spot >= uint64(len(b.spots)) {
			return fmt.Errorf("the record at %d has no place", at)
		}
		switch path, o := b.spots[rec.Spot], b.objects[rec.Inode]; {
		case rec.Kind == vzpb.TreeUndo_SPOT && fstree.CheckName(string(rec.Data)) == nil:
			b.spots = append(b.spots, path.Join(string(rec.Data)))
		case rec.Kind == vzpb.TreeUndo_OBJECT && rec.Entry != nil && o == nil:
			if b.objects[rec.Inode] = (&former{entry: rec.Entry, linked: rec.Linked, path: path}); b.r.keepInodes {
				rec.Entry.Inode = rec.Inode
			}
		case rec.Kind == vzpb.TreeUndo_CONTENT && o != nil:
			o.content = append(o.content, at)
		case rec.Kind == vzpb.TreeUndo_NAME && path != nil && (o != nil || rec.Inode == 0):
			b.names[path] = o
		case rec.Kind == vzpb.TreeUndo_SHELF:
		default:
			return fmt.Errorf("the record at %d is not understood", at)
		}
		at += size
	}
}

// eachName calls f for the saved names, a directory before what is in it.
func (b *rollback) eachName(ctx context.Context, f func(*fstree.Path) error) error {
	paths := slices.Collect(maps.Keys(b.names))
	fstree.SortPaths(paths)
	for _, path := range paths {
		if err := errors.Join(f(path), ctx.Err()); err != nil {
			return &fstree.Error{Path: path, Err: err}
		}
	}
	return nil
}

// eachObject calls f for the directories and regular files that are in the tree, opened.
func (b *rollback) eachObject(ctx context.Context, a *applier, f func(fd int, o *former) error) error {
	all := slices.Collect(maps.Values(b.objects))
	fstree.Sort(all, func(o **former) *fstree.Path { return (*o).path })
	for _, o := range all {
		flags := unix.O_WRONLY
		if o.is(unix.S_IFDIR) {
			flags = unix.O_RDONLY | unix.O_DIRECTORY
		}
		if o.gone || !o.is(unix.S_IFDIR) && !o.is(unix.S_IFREG) {
			continue
		}
		fd, err := a.cursor.Open(o.path, flags)
		if err == nil {
			err = errors.Join(f(fd, o), unix.Close(fd), ctx.Err())
		}
		if err != nil {
			return &fstree.Error{Path: o.path, Err: err}
		}
	}
	return nil
}

// remove leaves only names of the base, and pins. So it also undoes an earlier rollback.
func (b *rollback) remove(ctx context.Context, a *applier) error {
	return b.eachName(ctx, func(path *fstree.Path) error {
		return a.change(path, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_DELETE})
	})
}

// locate finds the inodes that have lost one name and still have another.
func (b *rollback) locate(ctx context.Context, _ *applier) error {
	search, shelf := false, (*fstree.Path)(nil).Join(shelfName(b.log.Name()))
	var st unix.Stat_t
	for ino, o := range b.objects {
		if _, o.gone = b.names[o.path]; !o.gone {
			continue
		}
		for _, dir := range []*fstree.Path{nil, shelf} {
			pin := dir.Join(pinName(b.log.Name(), ino))
			if err := statAt(b.r.root, pin.Text())(&st); err == nil {
				o.path, o.gone = pin, false
			} else if err != unix.ENOENT {
				return err
			}
		}
		search = search || o.gone && o.linked
	}
	if !search {
		return nil
	}
	return fstree.Traverse(ctx, b.r.root, func(dir int, p *fstree.Path) (bool, error) {
		err := statAt(dir, p.Name())(&st)
		if o := b.objects[st.Ino]; err == nil && o != nil && o.gone && o.linked && o.is(st.Mode&unix.S_IFMT) {
			o.path, o.gone = p, false
		}
		return st.Mode&unix.S_IFMT == unix.S_IFDIR, err
	}, nil)
}

// shrink frees what was appended, and in an image what was written into holes, before anything needs room.
func (b *rollback) shrink(ctx context.Context, a *applier) error {
	return b.eachObject(ctx, a, func(fd int, o *former) error {
		if o.is(unix.S_IFDIR) {
			return nil
		}
		for i := 0; b.r.keepInodes && i < len(o.content); i++ {
			if err := b.content(fd, o.content[i], int64(o.entry.Size), true); err != nil {
				return err
			}
		}
		return unix.Ftruncate(fd, int64(o.entry.Size))
	})
}

// name puts the names back. A regular file that has to be made anew is all holes.
func (b *rollback) name(ctx context.Context, a *applier) error {
	return b.eachName(ctx, func(path *fstree.Path) error {
		o := b.names[path]
		if o == nil {
			return nil
		}
		if o.gone {
			o.path, o.gone = path, false
			return a.change(path, o.entry)
		}
		parent, err := a.cursor.To(path.Parent())
		if err != nil {
			return err
		}
		return a.linkTo(parent, path.Name(), o.path)
	})
}

// fill puts content and metadata back.
func (b *rollback) fill(ctx context.Context, a *applier) error {
	return b.eachObject(ctx, a, func(fd int, o *former) error {
		for _, at := range slices.Backward(o.content) {
			if err := b.content(fd, at, int64(o.entry.Size), false); err != nil {
				return err
			}
		}
		f := fstree.File{FD: fd}
		return errors.Join(a.setMeta(f, false, o.entry), f.SetMtime(mtimeOf(o.entry)))
	})
}

func (b *rollback) content(fd int, at, size int64, onlyHoles bool) error {
	var rec vzpb.TreeUndo
	if _, err := readRecord(io.NewSectionReader(b.log, at, recordHeader+maxPayload), &rec); err != nil {
		return err
	}
	hole := func(off, end int64) error {
		if off == end {
			return nil
		}
		if end == size { // only whole blocks can be given back
			end += -end & (blockBytes - 1)
		}
		return punch(fd, off, end-off)
	}
	off := int64(rec.Offset + rec.Hole)
	err := hole(int64(rec.Offset), off)
	for data := rec.Data; len(data) > 0 && err == nil; {
		n := min(len(data), blockBytes-int(off&(blockBytes-1)))
		empty := allZero(data[:n])
		for n < len(data) && allZero(data[n:min(n+blockBytes, len(data))]) == empty {
			n = min(n+blockBytes, len(data))
		}
		if empty {
			err = hole(off, off+int64(n))
		} else if !onlyHoles {
			err = fstree.File{FD: fd}.WriteAt(data[:n], off)
		}
		data, off = data[n:], off+int64(n)
	}
	return err
}
