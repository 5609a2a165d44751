package fstree

import (
	"bytes"
	"cmp"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ZFSMagic is the type that statfs reports for OpenZFS.
const ZFSMagic = 0x2fc12fc1

// zfsLoaded is asked in place of a file's statfs, which can be a call to a server.
func zfsLoaded() bool { return unix.Access("/sys/module/zfs", unix.F_OK) == nil }

// Reflink makes a file share another's blocks. It refuses ZFS, whose clones have the blocks that were freed since the pool's last commit.
func Reflink(to, from int) error {
	if is, _ := (File{FD: to}).onZFS(); is {
		return unix.EOPNOTSUPP
	}
	return unix.IoctlFileClone(to, from)
}

// plainlyData tells whether a read shows that an offset is not in a hole. It spares ZFS a SEEK_DATA, for which that commits the whole pool
// if the file has changed, and holds the file's writers meanwhile.
func (f File) plainlyData(offset int64) bool {
	if !zfsLoaded() {
		return false
	}
	var sample [512]byte
	n, err := unix.Pread(f.FD, sample[:], offset)
	return err == nil && !bytes.Equal(sample[:n], make([]byte, n))
}

// FullZFS tells whether a file system is a dataset with so little room that it may fail to write a file's pages back.
func FullZFS(fs *unix.Statfs_t) bool {
	return fs.Type == ZFSMagic && fs.Bavail*uint64(fs.Bsize) < 64<<20
}

// onZFS also tells whether the dataset is nearly full.
func (f File) onZFS() (is, full bool) {
	var fs unix.Statfs_t
	if !zfsLoaded() || unix.Fstatfs(f.FD, &fs) != nil || fs.Type != ZFSMagic {
		return false, false
	}
	return true, FullZFS(&fs)
}

// firstUnwritten returns an offset before which no page from the given one on waits for its writeback; size if none does. ZFS reports holes
// by what is on its disks, and hides the failure of the writeback that it tries first. So such pages have to be found before it is asked.
func (f File) firstUnwritten(offset, size int64) int64 {
	if !zfsLoaded() || offset >= size {
		return size
	}
	at, err := f.firstDirty(offset, size)
	if err == nil {
		return at
	}
	if _, full := f.onZFS(); full { // before Linux 6.5, or another user's file
		return offset
	}
	return size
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

// Unwritable tells whether the file has changed pages for which its ZFS dataset may lack room. Other programs take those for holes.
func (f File) Unwritable(size int64) bool {
	_, full := f.onZFS()
	return full && f.firstUnwritten(0, size) < size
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
