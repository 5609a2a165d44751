package guestfs

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links the kernel follows in one path.
const maxLinks = 40

// find opens a file with O_PATH. flags may be O_NOFOLLOW.
func (f *Root) find(name string, flags int) (*os.File, error) {
	if f.opens++; !f.affords(name) {
		return nil, f.spent
	}
	how := unix.OpenHow{Flags: uint64(flags | unix.O_PATH | unix.O_CLOEXEC), Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	for tries := 100; ; tries-- {
		fd, err := unix.Openat2(f.root, name, &how)
		if err == unix.EACCES {
			fd, err = f.walk(name, flags&unix.O_NOFOLLOW == 0)
		}
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != unix.EINTR && err != unix.EAGAIN || tries == 0 { // EAGAIN: a rename anywhere on the host, while it resolved ".."
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// walk is find name by name, each with the rights over its directory.
func (f *Root) walk(name string, follow bool) (int, error) {
	at := f.root
	moveTo := func(fd int) {
		if at != f.root {
			unix.Close(at)
		}
		at = fd
	}
	defer moveTo(f.root)
	var done []string
	todo, links := strings.Split(name, "/"), 0
	for len(todo) > 0 {
		if f.opens++; !f.affords(name) {
			return -1, f.spent
		}
		part := todo[0]
		switch todo = todo[1:]; part {
		case "", ".":
			continue
		case "..": // from the root again: the directory may have been moved out of it
			todo, done = slices.Concat(done[:max(len(done)-1, 0)], todo), nil
			moveTo(f.root)
			continue
		}
		var next int
		if err := f.rights.Over(at, func() (err error) {
			next, err = unix.Openat(at, part, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
			return err
		}); err != nil {
			return -1, err
		}
		target := readLink(next, "")
		if target == "" || !follow && len(todo) == 0 {
			done = append(done, part)
			moveTo(next)
			continue
		}
		unix.Close(next)
		if links++; links > maxLinks {
			return -1, unix.ELOOP
		}
		if todo = append(strings.Split(target, "/"), todo...); target[0] == '/' {
			done = nil
			moveTo(f.root)
		}
	}
	return unix.FcntlInt(uintptr(at), unix.F_DUPFD_CLOEXEC, 0)
}

// readLink is empty for anything but a symbolic link.
func readLink(dir int, name string) string {
	buf := make([]byte, unix.PathMax)
	n, _ := unix.Readlinkat(dir, name, buf)
	return string(buf[:max(n, 0)])
}

// reopen opens exactly the file that find has found, for reading.
func (f *Root) reopen(found *os.File, flags int) (file *os.File, err error) {
	at := int(found.Fd())
	err = f.rights.Over(at, func() error {
		fd, err := unix.Open("/proc/self/fd/"+strconv.Itoa(at), flags|unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err == nil {
			file = os.NewFile(uintptr(fd), found.Name())
		}
		return err
	})
	return file, err
}
