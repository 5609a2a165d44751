package fstree

import (
	"context"

	"golang.org/x/sys/unix"
)

// Check returns an [Error] for the first mount, device node or set-id file for which the tree at dir would be refused as a container's with
// these IDs. It opens no file and reads no attribute, and the tree may change meanwhile.
func Check(ctx context.Context, dir string, ids IDRange) error {
	root, err := OpenRoot(dir)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	t := traversal{cursor: NewCursor(root), skip: skipGone}
	defer t.cursor.Close()
	t.enter = func(dir int, p *Path) (bool, error) {
		var st unix.Statx_t
		if err := unix.Statx(dir, p.name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, unix.STATX_BASIC_STATS, &st); err != nil {
			return false, err
		}
		switch e := (Entry{Mode: uint32(st.Mode)}); {
		case st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0:
			return false, ErrMount
		case e.IsDir():
			return true, nil
		case e.IsDevice():
			return false, CheckDevice(e.Mode, st.Rdev_major, st.Rdev_minor)
		default:
			return false, ids.CheckPowers(e.Mode, st.Uid, st.Gid, nil)
		}
	}
	return t.run(ctx, nil)
}
