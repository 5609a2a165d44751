package sandbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// root is the first volume, bind-mounted at the container's mount point: CRIU wants the root to be a mount.
type root struct{ base }

func (r root) setUp(ctx context.Context, b *Box) (err error) {
	if b.Mode != Trial { // a restore does it again, and then has little to forget under the freeze
		if err := b.RefreshShared(ctx); err != nil {
			return err
		}
	}
	dir, at := b.standIn, r.MountPoint(b.CTID)
	if dir == "" {
		if dir, err = b.Volumes[0].Mount(ctx); err != nil {
			return err
		}
	}
	if err := bindPrivately(dir, at); err != nil {
		return err
	}
	switch {
	case b.Mode == Trial && b.standIn == "":
		return os.NewSyscallError("make the root read-only", unix.MountSetattr(unix.AT_FDCWD, at, 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
	case b.Mode == Boot:
		if err := r.names.Update(at, b.Container, b.Container); err != nil { // guestConfig tries again, and warns
			r.log.Warn("the guest's host name and DNS files are out of date", "ctid", b.CTID, "err", err)
		}
	}
	return nil
}

func (r root) tearDown(ctid string) error { return unmountAndRemove(r.MountPoint(ctid)) }

// bindPrivately mounts a directory at a path of the host, in the place of what was mounted there.
func bindPrivately(from, at string) error {
	err := errors.Join(sys.UnmountAll(at), durable.MkdirAll(at, 0o700))
	if err == nil {
		err = unix.Mount(from, at, "", unix.MS_BIND, "")
	}
	if err == nil {
		err = unix.Mount("", at, "", unix.MS_PRIVATE, "")
	}
	if err != nil {
		return fmt.Errorf("mount %s at %s: %w", from, at, err)
	}
	return nil
}

func unmountAndRemove(at string) error {
	if err := sys.UnmountAll(at); err != nil {
		return err
	}
	return sys.RemoveIfThere(at)
}

// Track starts to follow what a running container changes below a directory. Where the kernel or the file system can't report changes, the
// tracker has each round look at every file.
func (h *Host) Track(c cluster.Container, dir string, log *slog.Logger) (rootsync.Tracker, error) {
	m, err := h.cgroups.Manager(c)
	if err != nil {
		return nil, err
	}
	tasks := func() ([]int, error) { return cgroup.Pids(m) }
	w, err := fswatch.Start(dir, tasks)
	if err == nil {
		return w, nil
	}
	log.Warn("each round of copying files has to look at all of them", "reason", err)
	return fswatch.NewUnwatched(dir, tasks, err)
}
