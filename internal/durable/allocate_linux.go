package durable

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate makes an empty file that can take SpareSize bytes.
func allocate(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if onBtrfs(path) { // else a block that is written twice needs new room
		const noCOW = 0x800000 // FS_NOCOW_FL
		err = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, noCOW)
	}
	if err == nil {
		err = preallocate(f, SpareSize)
	}
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func preallocate(f *os.File, size int64) error {
	for {
		switch err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); err {
		case unix.EINTR:
		case nil, unix.EOPNOTSUPP:
			return nil
		default:
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// holdMetadata makes a spare take three tree nodes of btrfs, whose room for metadata runs out apart from that for data. btrfs wants
// about 10 MiB of it to be free before it begins a rename.
func holdMetadata(spare string) {
	if !onBtrfs(spare) {
		return
	}
	for _, name := range []string{"trusted.reserve.1", "trusted.reserve.2", "trusted.reserve.3"} {
		_ = unix.Setxattr(spare, name, make([]byte, 15<<10), 0) // it may be full, or have smaller nodes
	}
}

func onBtrfs(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.BTRFS_SUPER_MAGIC
}

func syncFS(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = unix.Syncfs(int(d.Fd()))
		d.Close()
	}
}
