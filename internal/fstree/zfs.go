package fstree

import (
	"bytes"
	"sync"

	"golang.org/x/sys/unix"
)

// ZFSMagic is the type that statfs reports for OpenZFS.
const ZFSMagic = 0x2fc12fc1

// zfsLoaded is asked in place of a file's statfs, which can be a call to a server.
var zfsLoaded = sync.OnceValue(func() bool { return unix.Access("/sys/module/zfs", unix.F_OK) == nil })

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
