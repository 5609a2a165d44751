// Package tartree moves a directory tree into and out of a backup archive, and shifts its owners between the host's IDs and the container's.
//
// It keeps owners, modes, times, hard and symbolic links, FIFOs, holes, ACLs, file capabilities and user.* attributes. Sockets and device nodes
// are left out: a server makes its socket anew, and a container's /dev is made by its host.
package tartree

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/backup"
)

// Options say how a tree is packed or extracted.
type Options struct {
	Tree   string // the directory in the archive
	IDBase uint32 // host ID of the container's root; 0: owners are not shifted
	// Progress, which may be nil, is told how many bytes of content were packed since its last call.
	Progress func(bytes int64)
	// MaxBytes bounds what is extracted, not counting holes; 0: no bound.
	MaxBytes uint64
}

type packer struct {
	ctx   context.Context
	w     *backup.Writer
	opt   Options
	dev   uint64
	links map[uint64]string // the first name of each file that has several
	buf   []byte            // for attributes and link targets
}

// Pack adds the tree at dir, which nobody may change meanwhile. It follows no symbolic link, and enters no other file system.
func Pack(ctx context.Context, w *backup.Writer, dir string, o Options) error {
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil {
		return &os.PathError{Op: "lstat", Path: dir, Err: err}
	}
	if o.Progress == nil {
		o.Progress = func(int64) {}
	}
	p := &packer{ctx: ctx, w: w, opt: o, dev: st.Dev, links: map[uint64]string{}, buf: make([]byte, 64<<10)}
	return p.walk(unix.AT_FDCWD, dir, o.Tree)
}

// walk packs the entry base of the directory at, and what is below it.
func (p *packer) walk(at int, base, name string) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	dir, err := p.entry(at, base, name)
	if err != nil {
		return fmt.Errorf("%q: %w", name, err)
	}
	if dir == nil {
		return nil
	}
	defer dir.Close()
	children, err := dir.Readdirnames(-1)
	if err != nil {
		return err
	}
	slices.Sort(children) // so that restic finds what has not changed
	for _, child := range children {
		if err := p.walk(int(dir.Fd()), child, name+"/"+child); err != nil {
			return err
		}
	}
	return nil
}

// entry packs one entry. If it is a directory to descend into, it is returned open.
func (p *packer) entry(at int, base, name string) (dir *os.File, err error) {
	var st unix.Stat_t
	if err := unix.Fstatat(at, base, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	kind := st.Mode & unix.S_IFMT
	if kind == unix.S_IFSOCK || kind == unix.S_IFCHR || kind == unix.S_IFBLK {
		return nil, nil
	}
	h := &tar.Header{Name: name, Mode: int64(st.Mode & 0o7777), Uid: int(unshift(st.Uid, p.opt.IDBase)), Gid: int(unshift(st.Gid, p.opt.IDBase)),
		ModTime: time.Unix(st.Mtim.Unix()), Format: tar.FormatPAX}
	if kind != unix.S_IFDIR && st.Nlink > 1 {
		if first, ok := p.links[st.Ino]; ok {
			h.Typeflag, h.Linkname = tar.TypeLink, first
			return nil, p.w.Add(h, nil)
		}
		p.links[st.Ino] = name
	}
	switch kind {
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
		return nil, p.w.Add(h, nil)
	case unix.S_IFLNK:
		n, err := unix.Readlinkat(at, base, p.buf)
		if err != nil {
			return nil, err
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, string(p.buf[:n])
		return nil, p.w.Add(h, nil)
	}
	fd, err := unix.Openat(at, base, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	defer func() {
		if dir == nil {
			f.Close()
		}
	}()
	if h.PAXRecords, err = p.attributes(fd); err != nil {
		return nil, err
	}
	if kind == unix.S_IFREG {
		h.Typeflag, h.Size = tar.TypeReg, st.Size
		return nil, p.file(h, f, st.Blocks*512)
	}
	h.Typeflag, h.Name = tar.TypeDir, name+"/"
	if err := p.w.Add(h, nil); err != nil || st.Dev != p.dev {
		return nil, err
	}
	return f, nil
}

// minHoles is how many bytes of holes make a file worth storing as a sparse one.
const minHoles = 1 << 20

func (p *packer) file(h *tar.Header, f *os.File, allocated int64) error {
	content := counted{p, f}
	if h.Size-allocated < minHoles {
		return p.w.Add(h, io.NewSectionReader(content, 0, h.Size))
	}
	var extents []backup.Extent
	for end := int64(0); end < h.Size; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		if err != nil {
			return err
		}
		if len(extents) == backup.MaxExtents-1 {
			end = h.Size // the remaining holes go as zeros
		} else if end, err = f.Seek(start, unix.SEEK_HOLE); err != nil {
			return err
		}
		extents = append(extents, backup.Extent{Offset: start, Length: end - start})
	}
	return p.w.AddSparse(h, content, extents)
}

// counted reports what is read, and ends with the context.
type counted struct {
	p *packer
	f *os.File
}

func (c counted) ReadAt(b []byte, off int64) (int, error) {
	if err := c.p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.f.ReadAt(b, off)
	c.p.opt.Progress(int64(n))
	return n, err
}
