package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// quota is a file system's way of limiting a directory tree.
type quota interface {
	name() string
	// mkdir makes a directory that is accounted for on its own.
	mkdir(path string) error
	// limit and usage return errNoQuota for a directory that mkdir has not made.
	limit(dir int, bytes, inodes uint64) error
	usage(dir int) (Usage, error)
}

var errNoQuota = errors.New("the directory has no quota")

// ProbeQuota is [Store.Quota] without a store.
func ProbeQuota(path string) string {
	return (&Store{dirs: &dirDriver{quota: probeQuota(path + "/.")}}).Quota()
}

// probeQuota returns nil if the file system enforces none.
func probeQuota(path string) (q quota) {
	_ = withDir(path, func(dir int) error {
		if hasProjectQuota(dir) {
			q = projectQuota{}
		} else if sysfs := btrfsSysfs(dir); sysfs != "" && sys.Exists(sysfs+"/qgroups") {
			q = qgroups{sysfs}
		}
		return nil
	})
	return q
}

type dirDriver struct {
	local
	quota quota
}

func (d *dirDriver) Create(ctx context.Context, path string, disk cluster.Disk) error {
	if d.quota == nil {
		return os.Mkdir(path, 0o755)
	}
	if err := d.quota.mkdir(path); err != nil {
		return fmt.Errorf("%s quota: %w", d.quota.name(), err)
	}
	return d.Resize(ctx, path, disk)
}

func (*dirDriver) Mount(_ context.Context, path string) (string, error) { return path, nil }

func (d *dirDriver) Resize(_ context.Context, path string, disk cluster.Disk) error {
	if d.quota == nil {
		return nil
	}
	if disk.Unlimited {
		disk.Bytes = 0
	}
	err := withDir(path, func(dir int) error { return d.quota.limit(dir, disk.Bytes, disk.Inodes) })
	if err != nil && !errors.Is(err, errNoQuota) {
		return fmt.Errorf("%s quota: %w", d.quota.name(), err)
	}
	return nil
}

func (d *dirDriver) Usage(path string) (u Usage, ok bool) {
	return u, d.quota != nil && withDir(path, func(dir int) (err error) { u, err = d.quota.usage(dir); return err }) == nil
}

func (d *dirDriver) Remove(path string) error {
	_ = d.Resize(context.Background(), path, cluster.Disk{}) // frees a project id; btrfs needs room even to delete
	return fstree.RemoveAll(path)
}

func withDir(path string, f func(dir int) error) error {
	dir, err := unix.Open(path, dirFlags, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(dir)
	return f(dir)
}

const dirFlags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC

func ioctl[T any](fd int, request uintptr, arg *T) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(arg))); errno != 0 {
		return errno
	}
	return nil
}
