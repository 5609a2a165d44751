package fstree

import "golang.org/x/sys/unix"

// Only the command line runs here. It reads directories, across mounts.

const errNoXattr = unix.ENOATTR

func open(dir int, path string, flags int, _ bool) (int, error) {
	return unix.Openat(dir, path, flags|unix.O_CLOEXEC|unix.O_NOFOLLOW_ANY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
}

func openFile(dir int, name string, mode uint32, mounts bool) (File, error) {
	if kind := mode & unix.S_IFMT; kind != unix.S_IFREG && kind != unix.S_IFDIR {
		return File{-1, true}, nil
	}
	fd, err := open(dir, name, unix.O_RDONLY, mounts)
	return File{FD: fd}, err
}

// No attribute of macOS means anything in a container.
func (File) listxattr([]byte) (int, error)        { return 0, nil }
func (File) getxattr(string, []byte) (int, error) { return 0, errNoXattr }

func (File) firstDirty(offset, _ int64) (int64, error) { return offset, unix.ENOSYS }
