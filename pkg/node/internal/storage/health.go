package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// probeAttr is an extended attribute that no file has.
const probeAttr = "trusted.vzcluster.none"

// Writable tells why the file system of a directory takes no writes: it is mounted read-only, has stopped after an error, or is an image that is
// not mounted. A file system that is only full is writable. It changes nothing, and does no I/O on a healthy one.
func Writable(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return os.NewSyscallError("statfs", err)
	}
	if fs.Flags&unix.ST_RDONLY != 0 {
		return unix.EROFS
	}
	_, err := unix.Getxattr(dir, probeAttr, nil) // EIO once ext4 or XFS has shut down
	if err != unix.EIO && fs.Type == unix.EXT4_SUPER_MAGIC && hadErrors(dir) {
		// Since Linux 6.12, errors=remount-ro refuses writes without marking the mount.
		err = unix.Removexattr(dir, probeAttr)
	}
	if err == unix.EIO || err == unix.EROFS {
		return err
	}
	return nil
}

// hadErrors tells whether an ext4 has recorded errors since its last check.
func hadErrors(dir string) bool {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return false
	}
	device, _ := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	count, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "errors_count"))
	return err == nil && strings.TrimSpace(string(count)) != "0"
}

// releaseLimit is how long Remount waits for the last user of an image, such as the mounts of a container that has just ended.
const releaseLimit = 20 * time.Second

// Remount unmounts the image of a root that nothing runs in, checks it, and mounts it again.
func (s *Store) Remount(ctx context.Context, path string) error {
	if err := s.images.unmount(ctx, path, releaseLimit); err != nil {
		return err
	}
	if _, err := s.images.Mount(ctx, path); err != nil {
		return err
	}
	return Writable(path)
}

var errInUse = errors.New("is still in use")

// unmount waits until an image has no loop device any more.
func (d *imageDriver) unmount(ctx context.Context, path string, limit time.Duration) error {
	file, at, err := d.locate(path)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Stat(file, &st); err != nil {
		return &os.PathError{Op: "stat", Path: file, Err: err}
	}
	for deadline := time.Now().Add(limit); ; time.Sleep(20 * time.Millisecond) {
		if err := unix.Unmount(at, unix.UMOUNT_NOFOLLOW); err != nil && err != unix.EINVAL && err != unix.ENOENT && err != unix.EBUSY {
			return fmt.Errorf("unmount %s: %w", at, err)
		}
		loop := findLoop(filepath.Base(file), &st)
		if loop == nil {
			return nil
		}
		loop.Close()
		if ctx.Err() != nil || time.Now().After(deadline) {
			return errors.Join(fmt.Errorf("%s %w: end the host's processes that have files open in it ('fuser -vm %s')", at, errInUse, loop.Name()), ctx.Err())
		}
	}
}

// CheckBacking refuses a mounted image whose file was removed or replaced. What is written to it ends with the mount.
func CheckBacking(path string) error {
	id, isImage := imageID(path)
	var st unix.Stat_t
	if !isImage || unix.Stat(path, &st) != nil {
		return nil
	}
	file, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err == nil && !strings.HasSuffix(string(file), "/"+id+".img\n") {
		return fmt.Errorf("another program has removed or replaced the mounted image %s.img", id)
	}
	return nil
}
