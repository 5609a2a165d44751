package sandbox

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// The first process of an unprivileged container is an ordinary user of the host, and has to get to its root and its /dev by their paths.
// Each of these therefore lies behind a directory that only the container's root group may search.

// entrance has the root until the container has its own mounts.
type entrance struct{ base }

func (h *Host) entranceDir(ctid string) string { return filepath.Join(h.cfg.RunDir, "enter", ctid) }

// Entrance is the path by which a container's first process gets to its root.
func (h *Host) Entrance(ctid string) string { return filepath.Join(h.entranceDir(ctid), "root") }

func (r entrance) setUp(_ context.Context, b *Box) error {
	dir := r.entranceDir(b.CTID)
	if err := errors.Join(os.MkdirAll(dir, 0o700), admitOnly(dir, b.IDBase), admitOnly(b.DeviceDir(), b.IDBase)); err != nil {
		return err
	}
	return bindPrivately(r.MountPoint(b.CTID), r.Entrance(b.CTID))
}

func (r entrance) tearDown(ctid string) error {
	dir := r.entranceDir(ctid)
	if !sys.Exists(dir) {
		return nil
	}
	return errors.Join(sys.Sweep(dir, unmountAndRemove, nil), os.Remove(dir))
}

// KeepRootFlags has the root of a container that is about to be restored update access times, run programs and open devices as it did
// before, whatever this host's disk does: in a user namespace CRIU can only add restrictions. flags are its former MS_* bits.
func (b *Box) KeepRootFlags(flags uint32) error {
	attr := unix.MountAttr{Attr_clr: unix.MOUNT_ATTR__ATIME | unix.MOUNT_ATTR_NODIRATIME}
	attr.Attr_clr |= uint64(^flags & (unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOEXEC)) // the same bits as MS_*
	if flags&unix.MS_NOATIME != 0 {
		attr.Attr_set = unix.MOUNT_ATTR_NOATIME
	} else if flags&unix.MS_RELATIME == 0 {
		attr.Attr_set = unix.MOUNT_ATTR_STRICTATIME
	}
	if flags&unix.MS_NODIRATIME != 0 {
		attr.Attr_set |= unix.MOUNT_ATTR_NODIRATIME
	}
	return os.NewSyscallError("set the root's mount flags", unix.MountSetattr(unix.AT_FDCWD, b.host.Entrance(b.CTID), 0, &attr))
}

// closeEntrance is for when the container has its own mounts: each mount of the host costs every later restore time. The root's directory
// stays, since libcontainer begins each exec in it. What fails is left to the clean-up.
func (h *Host) closeEntrance(ctid string) { _ = sys.Sweep(h.entranceDir(ctid), sys.UnmountAll, nil) }

// admitOnly lets nobody but root and the root group of a container search a directory.
func admitOnly(dir string, idBase uint32) error {
	return errors.Join(os.Chown(dir, 0, int(idBase)), os.Chmod(dir, 0o710))
}

// Restrict closes what an earlier release has left open of a container.
func (h *Host) Restrict(c cluster.Container) error {
	err := admitOnly(h.DeviceDir(c.CTID), c.IDBase)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if h.copies.Storage.Reach(c) == nil { // else the next claim closes it
		err = errors.Join(err, h.copies.Storage.Restrict(c))
	}
	return err
}
