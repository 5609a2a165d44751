package fstree

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// RemoveAll is [os.RemoveAll] for a tree of any depth, with read-only subvolumes in it or not. It enters no mount: it removes the rest, and
// fails with [ErrMount].
func RemoveAll(path string) error {
	dir, err := OpenRoot(filepath.Dir(filepath.Clean(path)))
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	if err := RemoveAt(dir, filepath.Base(path)); err != nil {
		return &os.PathError{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// RemoveAt is [RemoveAll] for a name in an opened directory.
func RemoveAt(dir int, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	isDir, err := unlink(dir, name)
	if !isDir {
		return err
	}
	fd, err := OpenBeneath(dir, name, dirFlags)
	if err == nil {
		err = Empty(fd)
		unix.Close(fd)
	}
	if err == nil {
		err = removeDir(dir, name)
	}
	return ignoreMissing(err)
}

// Empty removes everything in an opened directory.
func Empty(root int) error {
	var mount error
	t := traversal{
		cursor: NewCursor(root),
		enter:  func(dir int, p *Path) (bool, error) { return unlink(dir, p.name) },
		leave:  func(dir int, p *Path) error { return removeDir(dir, p.name) },
	}
	defer t.cursor.Close()
	t.skip = func(p *Path, err error) bool {
		if err == ErrMount {
			mount = &Error{p, err}
		}
		return err == ErrMount || err == unix.ENOENT || err == unix.ENOTEMPTY && mount != nil
	}
	return errors.Join(t.run(context.Background(), nil), mount)
}

// unlink removes a name unless it is a directory.
func unlink(dir int, name string) (isDir bool, err error) {
	switch err := remove(dir, name, 0); err {
	case unix.EISDIR:
		return true, nil
	case unix.EBUSY:
		return false, ErrMount
	default:
		return false, ignoreMissing(err)
	}
}

func removeDir(dir int, name string) error {
	return remove(dir, name, unix.AT_REMOVEDIR)
}

func remove(dir int, name string, flags int) error {
	err := writable(dir, func() error { return unix.Unlinkat(dir, name, flags) })
	for _, protected := range []string{".", name} {
		if (err == unix.EPERM || err == unix.EACCES) && allowRemoval(dir, protected) {
			err = unix.Unlinkat(dir, name, flags)
		}
	}
	return err
}

// writable calls change, and again after it has made a read-only btrfs subvolume writable. Its top directory is always changed first.
func writable(dir int, change func() error) error {
	const setFlags = 0x4008941a // BTRFS_IOC_SUBVOL_SETFLAGS
	err := change()
	if flags := uint64(0); err == unix.EROFS {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(dir), setFlags, uintptr(unsafe.Pointer(&flags))); errno == 0 {
			return change()
		}
	}
	return err
}

func ignoreMissing(err error) error {
	if err == unix.ENOENT {
		return nil
	}
	return err
}
