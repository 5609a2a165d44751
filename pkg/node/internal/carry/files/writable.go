package files

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// throughWritable calls change with a writable view of the read-only mount at top, which p sees. The container's mounts stay as they are.
func throughWritable(g *carry.Guest, p *carry.Process, top int, change func(top int) error) error {
	ns, err := os.Open(p.Proc("ns/mnt"))
	if err != nil {
		return err
	}
	defer ns.Close()
	view, super := -1, -1
	g.Defer(func() { unix.Close(view); unix.Close(super) }) // an unmount takes milliseconds
	err = thread.Do(func() (err error) {
		if err = errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS)); err != nil {
			return err
		}
		if view, err = unix.OpenTree(top, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH|unix.AT_RECURSIVE); err != nil {
			return err
		}
		return unix.MountSetattr(view, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY, Propagation: unix.MS_PRIVATE})
	})
	if err != nil {
		return fmt.Errorf("create a writable view: %w", err)
	}
	if !readOnly(view) {
		return change(view)
	}
	if super, err = unix.Fspick(view, "", unix.FSPICK_EMPTY_PATH|unix.FSPICK_CLOEXEC); err != nil {
		return os.NewSyscallError("fspick", err)
	}
	remount := func(mode string) error {
		return errors.Join(unix.FsconfigSetFlag(super, mode), unix.FsconfigReconfigure(super))
	}
	if err := remount("rw"); err != nil {
		return fmt.Errorf("make it writable: %w", err)
	}
	return errors.Join(change(view), remount("ro"))
}

func readOnly(fd int) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(fd, &fs) == nil && fs.Flags&unix.ST_RDONLY != 0
}
