package fstree

import (
	"cmp"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Reflink makes a file share another's blocks. It refuses ZFS, whose clones have the blocks that were freed since the pool's last commit.
func Reflink(to, from int) error {
	if is, _ := (File{FD: to}).onZFS(); is {
		return unix.EOPNOTSUPP
	}
	return unix.IoctlFileClone(to, from)
}

func (f File) firstDirty(offset, size int64) (int64, error) {
	var err error
	dirty := func(from, to int64) bool {
		var st unix.Cachestat_t
		err = cmp.Or(err, unix.Cachestat(uint(f.FD), &unix.CachestatRange{Off: uint64(from), Len: uint64(to - from)}, &st, 0))
		return st.Dirty+st.Writeback > 0
	}
	if !dirty(offset, size) {
		return size, err
	}
	page := int64(unix.Getpagesize())
	first, end := offset/page, (size-1)/page+1
	for end-first > 1 {
		if middle := (first + end) / 2; dirty(first*page, middle*page) {
			end = middle
		} else {
			first = middle
		}
	}
	return max(offset, first*page), err
}

// allowRemoval clears ZFS_NOUNLINK, with which a file's owner can keep even root from removing it or its entries. It reports whether that was set.
func allowRemoval(dir int, name string) bool {
	const getFlags, setFlags, noUnlink = 0x80088301, 0x40088302, 1 << 37
	var st unix.Stat_t
	if !zfsLoaded() || unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return false
	}
	f, err := OpenFile(dir, name, st.Mode)
	if err != nil {
		return false
	}
	defer f.Close()
	var flags uint64
	call := func(request uintptr) bool {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(f.FD), request, uintptr(unsafe.Pointer(&flags)))
		return errno == 0
	}
	if is, _ := f.onZFS(); !is || !call(getFlags) || flags&noUnlink == 0 {
		return false
	}
	flags &^= noUnlink
	return call(setFlags)
}

// IntoDir calls a rename or a link into a directory. On ZFS a guest can give that a project which admits no other's files; the copies of
// its files have no projects, so that restriction is lifted.
func IntoDir(dir int, do func() error) error {
	const inherit = 0x20000000 // FS_PROJINHERIT_FL
	err := do()
	if err != unix.EXDEV || !zfsLoaded() {
		return err
	}
	f, failed := OpenFile(dir, ".", unix.S_IFDIR)
	if failed != nil {
		return err
	}
	defer f.Close()
	flags, failed := unix.IoctlGetUint32(f.FD, unix.FS_IOC_GETFLAGS)
	if is, _ := f.onZFS(); !is || failed != nil || flags&inherit == 0 || unix.IoctlSetPointerInt(f.FD, unix.FS_IOC_SETFLAGS, int(flags&^inherit)) != nil {
		return err
	}
	return do()
}
