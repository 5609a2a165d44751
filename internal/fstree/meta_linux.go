package fstree

import (
	"errors"
	"fmt"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ErrUnsupported says that a file system cannot store an attribute.
var ErrUnsupported = errors.New("this file system cannot store it")

// SetOwnerAndMode comes before a file's attributes: chown clears capabilities, and chmod rewrites an ACL's mask. What is right already is left
// alone, since the file system would write that to its journal, too.
func (f File) SetOwnerAndMode(uid, gid, mode uint32) error {
	var st unix.Stat_t
	if err := unix.Fstat(f.FD, &st); err != nil {
		return err
	}
	chown := st.Uid != uid || st.Gid != gid
	if chown {
		if err := unix.Fchownat(f.FD, "", int(uid), int(gid), unix.AT_EMPTY_PATH); err != nil {
			return fmt.Errorf("set the owner: %w", err)
		}
	}
	var err error
	switch mode &= 0o7777; {
	case st.Mode&unix.S_IFMT == unix.S_IFLNK:
	case st.Mode&0o7777 == mode && (!chown || mode&0o6000 == 0): // chown clears set-id bits
	case f.PathOnly:
		err = unix.Chmod(f.procPath(), mode)
	default:
		err = unix.Fchmod(f.FD, mode)
	}
	if err != nil {
		return fmt.Errorf("set the mode: %w", err)
	}
	return nil
}

// SetMtime sets the time of the last modification, and that of the last access to the present.
func (f File) SetMtime(t time.Time) (err error) {
	times := [2]unix.Timespec{{Nsec: unix.UTIME_NOW}, {Sec: t.Unix(), Nsec: int64(t.Nanosecond())}}
	if f.PathOnly {
		err = unix.UtimesNanoAt(unix.AT_FDCWD, f.procPath(), times[:], 0)
	} else if _, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, uintptr(f.FD), 0, uintptr(unsafe.Pointer(&times)), 0, 0, 0); errno != 0 {
		err = errno // that is futimens, which package unix has only by way of a path
	}
	if err != nil {
		return fmt.Errorf("set the time: %w", err)
	}
	return nil
}

// Replace gives a file exactly these attributes. It may have others: one that is made in a directory with a default ACL inherits that.
func (a *Attributes) Replace(f File, want []Xattr) error {
	names, err := a.List(f)
	if err != nil {
		return err
	}
	keep, total := make(map[string]bool, len(want)), 0
	for _, x := range want {
		if !Carried(x.Name, a.Privileged) {
			return fmt.Errorf("attribute %.300q is not allowed in this container", x.Name)
		}
		if total += len(x.Name) + len(x.Value); total > MaxXattrs {
			return errTooManyXattrs
		}
		keep[x.Name] = true
	}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return keep[name] }) { // first: the others may need their room
		if f.PathOnly {
			err = unix.Removexattr(f.procPath(), name)
		} else {
			err = unix.Fremovexattr(f.FD, name)
		}
		if err != nil && err != errNoXattr {
			return fmt.Errorf("remove attribute %q: %w", name, err)
		}
	}
	for _, x := range want {
		if err := f.setXattr(x); err != nil {
			return err
		}
	}
	return nil
}

func (f File) setXattr(x Xattr) (err error) {
	if f.PathOnly {
		err = unix.Setxattr(f.procPath(), x.Name, x.Value, 0)
	} else {
		err = unix.Fsetxattr(f.FD, x.Name, x.Value, 0)
	}
	switch {
	case err == nil:
		return nil
	case err == unix.EOPNOTSUPP:
		err = ErrUnsupported
	case err == unix.EINVAL:
		err = fmt.Errorf("this file system does not take its name or value; remove it, or use a node with another (%w)", err)
	case err == unix.E2BIG, err == unix.ERANGE, err == unix.ENOSPC && f.diskHasRoom(): // ext4 has one block for all of a file's attributes
		err = errors.New("the file's attributes are too large for this file system; remove some, or use a node with XFS")
	}
	return fmt.Errorf("attribute %q: %w", x.Name, err)
}

func (f File) diskHasRoom() bool {
	var st unix.Statfs_t
	return unix.Fstatfs(f.FD, &st) == nil && st.Bavail*uint64(st.Bsize) > 8<<20
}

// withoutACL returns a mode that gives nobody more than the ACL did. With an ACL, the mode's group bits are its mask.
func withoutACL(mode uint32, value []byte) uint32 {
	acl, _ := ParseACL(value) // a malformed one gives nothing
	mask, group, other := mode>>3&7, uint32(0), uint32(0)
	for _, e := range acl {
		switch e.Tag {
		case ACLMask:
			mask = uint32(e.Perm)
		case ACLOwningGroup:
			group = uint32(e.Perm)
		case ACLOther:
			other = uint32(e.Perm)
		}
	}
	for _, e := range acl {
		if e.named() { // whoever it names may be among the others, and a user in the group
			other &= uint32(e.Perm) & mask
		}
		if e.Tag == ACLUser {
			group &= uint32(e.Perm)
		}
	}
	return mode&^0o77 | (group&mask&7)<<3 | other&7
}
