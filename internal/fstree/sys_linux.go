package fstree

import (
	"errors"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const errNoXattr = unix.ENODATA

// maxPatience is the last pause before an open gives up on a lease, after 4 s in all.
const maxPatience = 2 * time.Second

var errLease = errors.New("a process holds a lease on it and does not give it up; try again in a minute")

func open(dir int, path string, flags int, mounts bool) (int, error) {
	how := unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC | unix.O_NOFOLLOW), Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
	if flags&unix.O_PATH == 0 {
		how.Flags |= unix.O_NONBLOCK | unix.O_NOCTTY | unix.O_NOATIME
	}
	if !mounts {
		how.Resolve |= unix.RESOLVE_NO_XDEV // it compares mounts. Device numbers would not do: each btrfs subvolume has its own
	}
	for patience := time.Duration(0); ; {
		fd, err := unix.Openat2(dir, path, &how)
		switch {
		case err == unix.EINTR:
		case err == unix.EPERM && how.Flags&unix.O_NOATIME != 0: // another user's
			how.Flags &^= unix.O_NOATIME
		case err == unix.EAGAIN && patience < maxPatience: // its holder has been told to give a lease up
			patience = max(2*patience, time.Millisecond)
			time.Sleep(patience)
		case err == unix.EAGAIN:
			return -1, errLease
		case err == unix.EXDEV:
			return -1, ErrMount
		default:
			return fd, err
		}
	}
}

// OpenFile opens an entry of a type, as in st_mode, for reading: of a special file or a symbolic link only its metadata.
func OpenFile(dir int, name string, mode uint32) (File, error) {
	return openFile(dir, name, mode, false)
}

func openFile(dir int, name string, mode uint32, mounts bool) (File, error) {
	flags := unix.O_PATH
	switch mode & unix.S_IFMT {
	case unix.S_IFREG:
		flags = unix.O_RDONLY
	case unix.S_IFDIR:
		flags = dirFlags
	}
	fd, err := open(dir, name, flags, mounts)
	return File{fd, flags == unix.O_PATH}, err
}

// procPath leads to exactly the opened file. The f*xattr calls and fchmod do not work with O_PATH.
func (f File) procPath() string { return "/proc/self/fd/" + strconv.Itoa(f.FD) }

func (f File) listxattr(buf []byte) (int, error) {
	if f.PathOnly {
		return unix.Listxattr(f.procPath(), buf)
	}
	return unix.Flistxattr(f.FD, buf)
}

func (f File) getxattr(name string, buf []byte) (int, error) {
	if f.PathOnly {
		return unix.Getxattr(f.procPath(), name, buf)
	}
	return unix.Fgetxattr(f.FD, name, buf)
}
