package guest

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Bind is a file or directory of the host that is mounted in a container.
type Bind struct {
	Source, Target string
	ReadOnly       bool
}

// Mount adds mounts to the mount namespace of a process. They do not propagate to or from the host.
func Mount(pid int, binds ...Bind) error {
	if len(binds) == 0 {
		return nil
	}
	trees := make([]int, len(binds))
	for i, b := range binds {
		fd, err := unix.OpenTree(unix.AT_FDCWD, b.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
		if err != nil {
			return &os.PathError{Op: "open_tree", Path: b.Source, Err: err}
		}
		defer unix.Close(fd)
		attr := unix.MountAttr{Propagation: unix.MS_PRIVATE}
		if b.ReadOnly {
			attr.Attr_set = unix.MOUNT_ATTR_RDONLY
		}
		if err := unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &attr); err != nil {
			return &os.PathError{Op: "mount_setattr", Path: b.Source, Err: err}
		}
		trees[i] = fd
	}
	return inMountNamespace(pid, func() error {
		for i, b := range binds {
			if err := unix.MoveMount(trees[i], "", unix.AT_FDCWD, b.Target, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
				return &os.PathError{Op: "mount", Path: b.Target, Err: err}
			}
		}
		return nil
	})
}

// SetPropagation changes the propagation type of a mount in the namespace of a process.
func SetPropagation(pid int, path string, flags uintptr) error {
	return inMountNamespace(pid, func() error {
		if err := unix.Mount("", path, "", flags, ""); err != nil {
			return &os.PathError{Op: "set the propagation of", Path: path, Err: err}
		}
		return nil
	})
}

// inMountNamespace runs f on a thread whose root directory is that of a process's mount namespace.
func inMountNamespace(pid int, f func() error) error {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	return thread.Do(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}
