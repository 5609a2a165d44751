package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	maxDepth  = 1024     // of directories; each level holds two descriptors
	copyChunk = 32 << 20 // bytes between two looks at the context
)

// CopyTree copies everything in the directory from into the empty directory to, which also gets from's own attributes. Either may be a
// root of any layout. Files share their blocks where the file system has reflinks. Owners, modes, times, holes, hard links and extended
// attributes are kept; inode numbers are not. No link below from is followed. The copy is not synced.
func CopyTree(ctx context.Context, from, to string, ids Shift) error {
	return withDir(from+"/.", func(src int) error {
		return withDir(to+"/.", func(dst int) error {
			c := copier{ctx: ctx, ids: ids, top: dst, links: map[[2]uint64]string{}, buf: make([]byte, maxXattr)}
			var st unix.Stat_t
			if err := unix.Fstat(src, &st); err != nil {
				return err
			}
			if err := c.entries(src, dst, "", 0); err != nil {
				return err
			}
			return c.attributes(src, dst, ".", &st)
		})
	})
}

type copier struct {
	ctx   context.Context
	ids   Shift
	top   int                  // of the copy
	links map[[2]uint64]string // the first name of each file with several, by device and inode
	buf   []byte
}

// copyError names the file that could not be copied.
type copyError struct{ fs.PathError }

func (c *copier) entries(src, dst int, dir string, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("more than %d levels of directories", maxDepth)
	}
	buf := make([]byte, 8<<10)
	for {
		n, err := unix.Getdents(src, buf)
		if err != nil || n == 0 {
			return err
		}
		_, _, names := unix.ParseDirent(buf[:n], -1, nil)
		for _, name := range names {
			path := filepath.Join(dir, name)
			if err := c.entry(src, dst, path, name, depth); err != nil {
				if _, named := err.(*copyError); !named {
					err = &copyError{fs.PathError{Op: "copy", Path: fmt.Sprintf("%.300q", "/"+path), Err: err}}
				}
				return err
			}
		}
	}
}

func (c *copier) entry(src, dst int, path, name string, depth int) error {
	if err := c.ctx.Err(); err != nil {
		return err
	}
	// Everything is taken from this descriptor, so a name that is replaced meanwhile cannot lead anywhere else.
	held, err := unix.Openat(src, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(held)
	var st unix.Stat_t
	if err := unix.Fstat(held, &st); err != nil {
		return err
	}
	kind := st.Mode & unix.S_IFMT
	if id := [2]uint64{st.Dev, st.Ino}; kind != unix.S_IFDIR && st.Nlink > 1 {
		if first, ok := c.links[id]; ok {
			return unix.Linkat(c.top, first, dst, name, 0)
		}
		c.links[id] = path
	}
	switch kind {
	case unix.S_IFDIR:
		if err = unix.Mkdirat(dst, name, 0o700); err == nil {
			err = withDir(fdPath(held)+"/.", func(from int) error {
				return withDir(fdPath(dst)+"/"+name, func(to int) error { return c.entries(from, to, path, depth+1) })
			})
		}
	case unix.S_IFREG:
		err = c.file(held, dst, name, st.Size)
	case unix.S_IFLNK:
		var n int
		if n, err = unix.Readlinkat(held, "", c.buf); err == nil {
			err = unix.Symlinkat(string(c.buf[:n]), dst, name)
		}
	default:
		err = unix.Mknodat(dst, name, kind|0o600, int(st.Rdev))
	}
	if err != nil {
		return err
	}
	return c.attributes(held, dst, name, &st)
}

func (c *copier) file(held, dst int, name string, size int64) error {
	from, err := os.OpenFile(fdPath(held), os.O_RDONLY|unix.O_NOATIME, 0)
	if err != nil {
		return err
	}
	defer from.Close()
	fd, err := unix.Openat(dst, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	to := os.NewFile(uintptr(fd), name)
	if size > 0 && unix.IoctlFileClone(fd, int(from.Fd())) != nil {
		err = c.content(from, to, size)
	}
	return errors.Join(err, to.Close())
}

// content copies what is not a hole.
func (c *copier) content(from, to *os.File, size int64) error {
	for at := int64(0); at < size; {
		start, err := from.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		if err != nil {
			return err
		}
		end, err := from.Seek(start, unix.SEEK_HOLE)
		at = min(end, start+copyChunk)
		_, fromErr := from.Seek(start, io.SeekStart)
		_, toErr := to.Seek(start, io.SeekStart)
		if err := errors.Join(err, fromErr, toErr, c.ctx.Err()); err != nil {
			return err
		}
		if _, err := io.CopyN(to, from, at-start); err != nil {
			return err
		}
	}
	return to.Truncate(size)
}

// attributes come after the content: chown clears set-id bits and capabilities, and new files would inherit a directory's ACL.
func (c *copier) attributes(held, dst int, name string, st *unix.Stat_t) error {
	if err := unix.Fchownat(dst, name, int(c.ids.id(st.Uid)), int(c.ids.id(st.Gid)), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFLNK {
		if err := unix.Fchmodat(dst, name, st.Mode&0o7777, 0); err != nil {
			return err
		}
	}
	if err := c.xattrs(fdPath(held), fdPath(dst)+"/"+name); err != nil {
		return err
	}
	return unix.UtimesNanoAt(dst, name, []unix.Timespec{st.Atim, st.Mtim}, unix.AT_SYMLINK_NOFOLLOW)
}

func fdPath(fd int) string { return fmt.Sprint("/proc/self/fd/", fd) }

func canReflink(dir string) bool {
	var fds [2]int
	for i := range fds {
		fd, err := unix.Open(dir, unix.O_RDWR|unix.O_TMPFILE|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		fds[i] = fd
	}
	return unix.IoctlFileClone(fds[0], fds[1]) == nil
}
