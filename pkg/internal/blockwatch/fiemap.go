package blockwatch

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// extent is a range of a file whose bytes are shift further on the device.
type extent struct {
	Range
	shift int64
}

// Of linux/fiemap.h and linux/fs.h.
const (
	fiemapIoctl  = 0xc020660b
	fiemapSync   = 0x1
	extentLast   = 0x1
	extentMerged = 0x1000
	journalData  = 0x4000 // FS_JOURNAL_DATA_FL
)

type fiemap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extents                 [512]struct {
		logical, physical, length int64
		_                         [2]uint64
		flags                     uint32
		_                         [3]uint32
	}
}

// mapFile writes a file back, and lists the extents whose content is plainly in their sectors.
func mapFile(fd int, size int64) (list []extent, err error) {
	if flags, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS); err != nil || flags&journalData != 0 {
		return nil, errors.Join(errors.New("its content may be in the journal"), err)
	}
	m := &fiemap{flags: fiemapSync}
	for at := int64(0); at < size; m.flags = 0 {
		m.start, m.length, m.count = uint64(at), uint64(size-at), uint32(len(m.extents))
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), fiemapIoctl, uintptr(unsafe.Pointer(m))); errno != 0 {
			return nil, os.NewSyscallError("fiemap", errno)
		}
		for _, x := range m.extents[:m.mapped] {
			if x.flags&^(extentLast|extentMerged) == 0 {
				list = append(list, extent{Range{max(x.logical, at), min(x.logical+x.length, size)}, x.physical - x.logical})
			}
			at = x.logical + x.length
		}
		if m.mapped < m.count {
			break
		}
	}
	return list, nil
}
