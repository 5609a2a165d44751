package rootsync

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ext4Setting is the path of a setting of the file system that root is on.
func ext4Setting(root int, name string) (string, error) {
	var st unix.Stat_t
	if err := unix.Fstat(root, &st); err != nil {
		return "", err
	}
	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	return filepath.Join("/sys/fs/ext4", filepath.Base(device), name), err
}

// reserve is the blocks that ext4 withholds from everyone: 2 %, and at most 4096. A receiver borrows half of them, so that it has
// room for its own entries in an image that the guest has filled.
type reserve struct {
	path   string // empty: nothing is borrowed
	blocks uint64
}

// borrowReserve does nothing where it cannot.
func borrowReserve(root int) reserve {
	var fs unix.Statfs_t
	path, err := ext4Setting(root, "reserved_clusters")
	if errors.Join(err, unix.Fstatfs(root, &fs)) != nil {
		return reserve{}
	}
	text, _ := os.ReadFile(path)
	now, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	usual := min(fs.Blocks/50, 4096) // a receiver that was killed has given nothing back
	left := usual / 2
	if now < left { // the image has grown since it was mounted
		left = now / 2
	}
	if err != nil || (reserve{path, left}).set() != nil {
		return reserve{}
	}
	return reserve{path, max(now, usual)}
}

func (r reserve) set() error {
	if r.path == "" {
		return nil
	}
	return os.WriteFile(r.path, strconv.AppendUint(nil, r.blocks, 10), 0)
}
