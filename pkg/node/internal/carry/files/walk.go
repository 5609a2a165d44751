package files

import (
	"errors"
	"path"

	"golang.org/x/sys/unix"
)

// beneath opens a path below a directory with O_PATH, without following a symbolic link or crossing a mount point.
func beneath(dir int, name string) (int, error) {
	return unix.Openat2(dir, name, &unix.OpenHow{
		Flags:   unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	})
}

// walk visits the file fd, called name, and everything below it in the same mount.
func walk(fd int, name string, visit func(fd int, name string, st *unix.Stat_t) error) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if err := visit(fd, name, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return err
	}
	if len(name) >= unix.PathMax {
		return unix.ENAMETOOLONG
	}
	dir, err := unix.Openat(fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOATIME|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	for buf := make([]byte, 4096); ; { // the guest decides how many entries there are
		n, err := unix.Getdents(dir, buf)
		if n <= 0 {
			return err
		}
		_, _, entries := unix.ParseDirent(buf[:n], -1, nil)
		for _, entry := range entries {
			child, err := beneath(fd, entry)
			if err == nil {
				err = walk(child, path.Join(name, entry), visit)
				unix.Close(child)
			}
			if err != nil && !absent(err) {
				return err
			}
		}
	}
}

// absent tells whether beneath has found no file, or a mount point.
func absent(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EXDEV) }
