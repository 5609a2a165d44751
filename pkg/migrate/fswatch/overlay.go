package fswatch

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// overlaid is for good: an overlay that is in no list of mounts any more may still be in use.
const overlaid = "the container has mounted an overlay"

// overlayWork tells whether a new name is the directory that each mount of a writable overlay makes anew.
func overlayWork(dir int, name string) bool {
	var st unix.Stat_t
	return name == "work" && unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode&^unix.S_ISGID == unix.S_IFDIR
}

// noOverlay tells whether a device is known to be no further overlay.
func (s *users) noOverlay(dev uint64) bool {
	_, asked := s.devices.Load(dev)
	return asked || unix.Major(dev) != 0
}

// onOverlay asks once for each device whether a file on it is an overlay's.
func (s *users) onOverlay(dev uint64, dir int, name string) bool {
	if s.noOverlay(dev) {
		return false
	}
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	s.devices.Store(dev, nil)
	var fs unix.Statfs_t
	return unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.OVERLAYFS_SUPER_MAGIC
}

// mounts looks for an overlay in the processes' mount namespace that could write into the tree: what is mapped through an overlay is
// changed and closed without an event.
func (t tree) mounts(proc string) (overlay string, err error) {
	b, err := os.ReadFile(proc + "/mountinfo")
	if err != nil {
		if errors.Is(err, unix.EINVAL) {
			err = unix.ESRCH
		}
		return "", err
	}
	self := fmt.Sprintf("%d:%d", unix.Major(t.dev), unix.Minor(t.dev))
	for line := range bytes.Lines(b) {
		if !bytes.Contains(line, []byte(" - overlay ")) || !bytes.Contains(line, []byte("upperdir=")) {
			continue
		}
		if f := bytes.Fields(line); len(f) > 4 && string(f[2]) != self {
			return fmt.Sprintf("an overlay is mounted on %s in the container", f[4]), nil
		}
	}
	return "", nil
}
