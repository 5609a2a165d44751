package guestfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Rights are those of a guest's root user. The kernel's rule is that it overrides the permissions only of files whose user and group are
// both the guest's. A thread cannot enter a user namespace, so the rule is applied here, to one open file at a time.
type Rights struct {
	owner      uint32 // 0: the host's root, which overrides all
	overriding bool
}

// overrides are the capabilities that the rule is about.
const overrides = 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_FOWNER | 1<<unix.CAP_CHOWN

// As runs do on a thread that has no umask, and to files only the rights of the user and group owner, who is a guest's root.
func As(owner uint32, do func(*Rights) error) error {
	return thread.Do(func() error {
		if groups, _ := unix.Getgroups(); len(groups) > 0 && owner != 0 && unix.Geteuid() == 0 {
			if _, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, 0, 0, 0); errno != 0 { // of this thread alone
				return os.NewSyscallError("setgroups", errno)
			}
		}
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), become(int(owner), int(owner))); err != nil {
			return err
		}
		unix.Umask(0)
		return do(&Rights{owner: owner})
	})
}

func become(uid, gid int) error { return errors.Join(unix.Setfsgid(gid), unix.Setfsuid(uid)) }

// Over runs do with the rights over the open file fd. do must touch no other file than that, or the entries of that directory, and
// must follow no link.
func (r *Rights) Over(fd int, do func() error) error { return r.with(r.owns(fd), do) }

func (r *Rights) owns(fd int) bool {
	var st unix.Stat_t
	return unix.Fstat(fd, &st) == nil && st.Uid-r.owner < cluster.IDRange && st.Gid-r.owner < cluster.IDRange
}

func (r *Rights) with(override bool, do func() error) error {
	if r.owner == 0 || override == r.overriding {
		return do()
	}
	if err := r.set(override); err != nil {
		return err
	}
	err := do()
	return cmp.Or(r.set(!override), err)
}

func (r *Rights) set(override bool) error {
	header, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &caps[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	if caps[0].Effective &^= overrides; override {
		caps[0].Effective |= overrides & caps[0].Permitted
	}
	if err := unix.Capset(&header, &caps[0]); err != nil {
		return os.NewSyscallError("capset", err)
	}
	r.overriding = override
	return nil
}

// Inherit gives the new file to the owner, permissions and attributes of the one that it is to replace, which is open with O_PATH.
// As with a write, set-ID bits and capabilities are lost.
func Inherit(to, from int) error {
	var st unix.Stat_t
	var attributes fstree.Attributes
	all, err := attributes.Read(fstree.File{FD: from, PathOnly: true})
	if err = cmp.Or(err, unix.Fstat(from, &st)); err == nil {
		err = fstree.File{FD: to}.SetOwnerAndMode(st.Uid, st.Gid, st.Mode&0o777)
	}
	if err == nil {
		err = attributes.Replace(fstree.File{FD: to}, slices.DeleteFunc(all, func(x fstree.Xattr) bool { return x.Name == fstree.Capabilities }))
	}
	if err != nil {
		return fmt.Errorf("keep its owner and attributes: %w", err)
	}
	return nil
}
