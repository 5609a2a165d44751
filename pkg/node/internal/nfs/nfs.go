// Package nfs has what the runtime must do differently on NFS, whose clients keep stale caches and whose server knows no user namespaces.
package nfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrUnprivileged describes an unprivileged container on NFS. The server checks permissions by user ID, and knows nothing of capabilities.
var ErrUnprivileged = errors.New("on NFS, root of an unprivileged container cannot change owners or use other users' files, " +
	"which breaks package managers and many services; use CephFS, or a container created with --privileged")

// Holds tells whether a path is on NFS.
func Holds(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.NFS_SUPER_MAGIC
}

// Revalidate makes this host notice the names that others have added to a directory or removed from it.
func Revalidate(dir string) error {
	if err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, new(unix.Statx_t)); err != nil {
		return &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	return nil
}

// Refresh makes this host notice all that others have changed in some trees. Otherwise the client would trust the names, missing names and
// attributes that it knows, by default for up to a minute. Trees on other file systems are left alone.
func Refresh(dirs ...string) error {
	dropped := map[uint64]bool{}
	for _, dir := range dirs {
		if !Holds(dir) {
			continue
		}
		var st unix.Stat_t
		err := errors.Join(Revalidate(dir), unix.Stat(dir, &st)) // its own name is in use, if it is mounted
		if err == nil && !dropped[st.Dev] {
			dropped[st.Dev], err = true, dropNames(dir)
		}
		if err != nil {
			return fmt.Errorf("drop this host's NFS cache of %s: %w", dir, err)
		}
	}
	return nil
}

// dropNames remounts a file system with the options that it has, for which the kernel forgets all its unused names (reconfigure_super in
// fs/super.c). The next lookup of a file brings its attributes, and discards its cached data if it has changed.
func dropNames(dir string) error {
	mount, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC) // fspick takes only the top of a mount
	if err != nil {
		return os.NewSyscallError("open_tree", err)
	}
	defer unix.Close(mount)
	fs, err := unix.Fspick(mount, "", unix.FSPICK_EMPTY_PATH|unix.FSPICK_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("fspick", err)
	}
	defer unix.Close(fs)
	return os.NewSyscallError("fsconfig", unix.FsconfigReconfigure(fs))
}
