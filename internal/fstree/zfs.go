package fstree

import (
	"bytes"

	"golang.org/x/sys/unix"
)

// ZFSMagic is the type that statfs reports for OpenZFS.
const ZFSMagic = 0x2fc12fc1

// zfsLoaded is asked in place of a file's statfs, which can be a call to a server.
func zfsLoaded() bool { return unix.Access("/sys/module/zfs", unix.F_OK) == nil }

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

// Unwritable tells whether the file has changed pages for which its ZFS dataset may lack room. Other programs take those for holes.
func (f File) Unwritable(size int64) bool {
	_, full := f.onZFS()
	return full && f.firstUnwritten(0, size) < size
}
