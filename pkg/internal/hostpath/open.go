package hostpath

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Dir is a directory of the host that was reached through no link which a guest can have made.
type Dir struct{ *os.File }

// Path names the directory while it is open, whatever happens to its name.
func (d Dir) Path() string { return fmt.Sprintf("/proc/self/fd/%d/", d.Fd()) }

// LinkError is a path that leads through a symbolic link.
type LinkError struct{ Link string }

func (e LinkError) Error() string {
	return fmt.Sprintf("%q is a symbolic link, which a container may have made; give a path without links", e.Link)
}

// Open follows only the links in / and /var, such as /var/run: who can write there has the host already. The owner of any other link
// proves nothing, since a guest's root is the host's in an id-mapped mount.
func Open(path string) (Dir, error) {
	for range 8 {
		// O_DIRECTORY triggers an automount.
		fd, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
		if err == nil {
			return Dir{os.NewFile(uintptr(fd), path)}, nil
		}
		if err != unix.ELOOP {
			return Dir{}, &os.PathError{Op: "open", Path: path, Err: err}
		}
		link, target := firstLink(path)
		parent := filepath.Dir(link)
		if target == "" || parent != "/" && parent != "/var" {
			return Dir{}, LinkError{link}
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(parent, target)
		}
		path = filepath.Join(target, strings.TrimPrefix(path, link))
	}
	return Dir{}, LinkError{path}
}

func firstLink(path string) (link, target string) {
	link = "/"
	for name := range strings.SplitSeq(path, "/") {
		link = filepath.Join(link, name)
		if target, err := os.Readlink(link); err == nil {
			return link, target
		}
	}
	return path, ""
}

// Use calls f with the [Dir.Path] of the directory at path.
func Use(path string, f func(dir string) error) error {
	d, err := Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(d.Path())
}
