package fanotify

import (
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const deleted = " (deleted)"

// Path returns where an opened directory is now, and whether it still exists.
func Path(fd int) (path string, exists bool, err error) {
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlink("/proc/self/fd/"+strconv.Itoa(fd), buf)
	if err != nil {
		return "", false, fmt.Errorf("path of a directory: %w", err)
	}
	path = string(buf[:n])
	if !strings.HasSuffix(path, deleted) {
		return path, true, nil
	}
	var st unix.Stat_t // it may be its name
	if err := unix.Fstat(fd, &st); err != nil {
		return "", false, err
	}
	return path, st.Nlink > 0, nil
}

// Below returns path relative to root, if it is root or below it.
func Below(path, root string) (string, bool) {
	if path == root {
		return "", true
	}
	return strings.CutPrefix(path, strings.TrimSuffix(root, "/")+"/")
}
