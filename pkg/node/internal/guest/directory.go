package guest

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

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
	return walk(root, path, 0, func(int, string) error { return fs.SkipAll })
}

// MakeMountPoint is [CheckMountPoint], and makes the missing directories for the container's root, owner. It goes only where that may.
func MakeMountPoint(root, path string, owner int) error {
	return walk(root, path, uint32(owner), func(dir int, name string) error { return unix.Mkdirat(dir, name, 0o755) })
}

// walk has the rights of the container's root, owner: the container may have mounted a directory of the host anywhere.
func walk(root, path string, owner uint32, missing func(dir int, name string) error) error {
	dir, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: root, Err: err}
	}
	defer func() { unix.Close(dir) }()
	at := ""
	for name := range strings.SplitSeq(path[1:], "/") {
		at += "/" + name
		next := -1
		step := func() (err error) {
			var st unix.Stat_t
			switch err = unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW); {
			case err == unix.ENOENT:
				err = missing(dir, name)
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
		}
		switch err := guestfs.As(owner, func(r *guestfs.Rights) error { return r.Over(dir, step) }); {
		case err == fs.SkipAll:
			return nil
		case err == unix.EACCES && owner != 0:
			return fmt.Errorf("mount point %s: the container may not make or reach %s, whose parent is not its own; choose another path", path, at)
		case err != nil:
			return fmt.Errorf("mount point %s: %w", path, err)
		}
		unix.Close(dir)
		dir = next
	}
	return nil
}
