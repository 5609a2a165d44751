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
	d, err := Detach(binds...)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Attach(pid)
}

// Detached are mounts that are in no namespace yet.
type Detached struct {
	binds []Bind
	trees []*os.File
}

// Detach does the part of [Mount] that needs no container.
func Detach(binds ...Bind) (*Detached, error) {
	d := &Detached{}
	for _, b := range binds {
		if err := d.add(b, unix.MountAttr{Propagation: unix.MS_PRIVATE}); err != nil {
			d.Close()
			return nil, err
		}
	}
	return d, nil
}

func (d *Detached) add(b Bind, attr unix.MountAttr) error {
	fd, err := unix.OpenTree(unix.AT_FDCWD, b.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return &os.PathError{Op: "open_tree", Path: b.Source, Err: err}
	}
	d.binds, d.trees = append(d.binds, b), append(d.trees, os.NewFile(uintptr(fd), b.Source))
	if b.ReadOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	if err := unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return &os.PathError{Op: "mount_setattr", Path: b.Source, Err: err}
	}
	return nil
}

// Attach puts the mounts into the namespace of a process.
func (d *Detached) Attach(pid int) error {
	return inMountNamespace(pid, func() error {
		for i, b := range d.binds {
			if err := unix.MoveMount(int(d.trees[i].Fd()), "", unix.AT_FDCWD, b.Target, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
				return &os.PathError{Op: "mount", Path: b.Target, Err: err}
			}
		}
		return nil
	})
}

// Close discards the mounts unless they were attached. The garbage collector does that, too.
func (d *Detached) Close() {
	for _, f := range d.trees {
		f.Close()
	}
}

// Rebind mounts what one process has at some paths at the same paths of another, with further attributes and a propagation type.
func Rebind(from, to int, attributes unix.MountAttr, paths ...string) error {
	var binds []Bind
	for _, path := range paths {
		binds = append(binds, Bind{Source: path, Target: path})
	}
	return RebindAt(from, to, attributes, binds...)
}

// RebindAt is Rebind to other paths.
func RebindAt(from, to int, attributes unix.MountAttr, binds ...Bind) error {
	d := &Detached{}
	defer d.Close()
	err := inMountNamespace(from, func() error {
		for _, b := range binds {
			if err := d.add(b, attributes); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.Attach(to)
}

// Unmount takes mounts out of the namespace of a process, even if they are in use.
func Unmount(pid int, paths ...string) error {
	return inMountNamespace(pid, func() error {
		for _, path := range paths {
			if err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
				return &os.PathError{Op: "unmount", Path: path, Err: err}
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

// WritableClone returns a detached, writable copy of a mount in the namespace of a process.
func WritableClone(pid, mount int) (clone int, err error) {
	err = inMountNamespace(pid, func() error {
		if clone, err = unix.OpenTree(mount, "", unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC); err != nil {
			return os.NewSyscallError("open_tree", err)
		}
		if err = unix.MountSetattr(clone, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}); err != nil {
			unix.Close(clone)
		}
		return os.NewSyscallError("mount_setattr", err)
	})
	return clone, err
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
