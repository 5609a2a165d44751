package guest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// inUserNamespace calls f with a stopped process that has new user and mount namespaces.
func inUserNamespace(users, groups []syscall.SysProcIDMap, f func(pid int) error) error {
	return thread.Do(func() error { // a traced process stops before its first instruction, and belongs to the thread that made it
		p, err := os.StartProcess("/proc/self/exe", []string{"vz-userns"}, &os.ProcAttr{Sys: &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNS, UidMappings: users, GidMappings: groups, Ptrace: true, Pdeathsig: unix.SIGKILL,
		}})
		if err != nil {
			return fmt.Errorf("create a user namespace: %w", err)
		}
		defer func() {
			_ = p.Kill()
			for state, err := p.Wait(); err == nil && state.Sys().(syscall.WaitStatus).Stopped(); {
				var status unix.WaitStatus
				if _, err := unix.Wait4(state.Pid(), &status, 0, nil); err != unix.EINTR && (err != nil || !status.Stopped()) {
					return
				}
			}
		}()
		return f(p.Pid)
	})
}

// MountLocked is [Mount] for sources that are mounts, whose flags the container must not change: the kernel locks them in the copy that it
// makes for another user namespace.
func MountLocked(pid int, owner uint32, binds ...Bind) error {
	var d *Detached
	err := inUserNamespace(containerIDs(owner), containerIDs(owner), func(helper int) error {
		return inMountNamespace(helper, func() (err error) {
			d, err = Detach(binds...)
			return err
		})
	})
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Attach(pid)
}

// CheckMountPoint refuses a path in a container's root that is no directory, or leads through a symbolic link. It need not exist.
func CheckMountPoint(root, path string) error {
	return walk(root, path, 0, func(int, string, bool) error { return fs.SkipAll })
}

// MakeMountPoint is [CheckMountPoint], and makes the missing directories for the container's root, owner. It goes only where that may.
func MakeMountPoint(root, path string, owner int) error {
	return walk(root, path, uint32(owner), func(dir int, name string, asHost bool) error {
		mkdir := func() error { return unix.Mkdirat(dir, name, 0o755) }
		if !asHost {
			return mkdir()
		}
		err := mkdir()
		if err == unix.EOVERFLOW { // a tmpfs of a user namespace takes no file from the host's root
			return guestfs.As(uint32(owner), mkdir)
		} else if err != nil {
			return err
		}
		return handOver(dir, name, owner)
	})
}

// handOver gives a new directory to owner. The guest may have put another in its place, but an empty one it could have removed as well.
func handOver(dir int, name string, owner int) error {
	fd, err := unix.Openat2(dir, name, &unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV | unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return err
	}
	made := os.NewFile(uintptr(fd), name)
	defer made.Close()
	if _, err := made.Readdirnames(1); err != io.EOF {
		return cmp.Or(err, errors.New("the container has changed it meanwhile; try again"))
	}
	return made.Chown(owner, owner)
}

// walk follows the kernel's rule: a container's root overrides the permissions only of its own users' directories. There the host's
// root acts for it. In all others, which it may have mounted anywhere, owner does.
func walk(root, path string, owner uint32, missing func(dir int, name string, asHost bool) error) error {
	dir, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: root, Err: err}
	}
	defer func() { unix.Close(dir) }()
	at := ""
	for name := range strings.SplitSeq(path[1:], "/") {
		at += "/" + name
		var st unix.Stat_t
		user, next := owner, -1
		if unix.Fstat(dir, &st) == nil && st.Uid-owner < cluster.IDRange && st.Gid-owner < cluster.IDRange {
			user = 0
		}
		err := guestfs.As(user, func() (err error) {
			switch err = unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW); {
			case err == unix.ENOENT:
				err = missing(dir, name, user == 0)
			case err != nil:
			case st.Mode&unix.S_IFMT == unix.S_IFLNK:
				err = fmt.Errorf("%s is a symbolic link in the container; name the directory that it leads to", at)
			case st.Mode&unix.S_IFMT != unix.S_IFDIR:
				err = fmt.Errorf("%s is not a directory in the container; remove it, or choose another path", at)
			}
			if err == nil {
				next, err = unix.Openat(dir, name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
			}
			return err
		})
		switch {
		case err == fs.SkipAll:
			return nil
		case err == unix.EACCES && user != 0:
			return fmt.Errorf("mount point %s: the container may not make or reach %s, whose parent is not its own; choose another path", path, at)
		case err != nil:
			return fmt.Errorf("mount point %s: %w", path, err)
		}
		unix.Close(dir)
		dir = next
	}
	return nil
}
