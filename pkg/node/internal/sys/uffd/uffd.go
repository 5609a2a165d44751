// Package uffd is the kernel's userfaultfd interface, from linux/userfaultfd.h.
package uffd

import (
	"encoding/binary"
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
)

// FD is a userfaultfd.
type FD int

const (
	// UserModeOnly is a flag of the system call, with which it needs no privilege.
	UserModeOnly = 1
	// AsyncWriteProtection is the features with which the kernel resolves write faults alone, and PAGEMAP_SCAN protects pages.
	AsyncWriteProtection = 1<<0 | 1<<13 | 1<<15
)

// The faults that [FD.Register] asks for.
const (
	Missing = 1 << iota
	WriteProtected
)

// Open makes a userfaultfd for this process's memory, without features.
func Open() (FD, error) {
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC, 0, 0)
	if errno != 0 {
		return -1, errno
	}
	if err := FD(fd).Enable(0); err != nil {
		unix.Close(int(fd))
		return -1, err
	}
	return FD(fd), nil
}

func ioctl[T any](fd FD, request uintptr, arg *T) error {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(arg))); errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return errno
		}
	}
}

// Enable is the first call on a new descriptor.
func (fd FD) Enable(features uint64) error { return ioctl(fd, 0xc018aa3f, &[3]uint64{0xaa, features}) }

// Register puts memory under the userfaultfd.
func (fd FD) Register(start, end, faults uint64) error {
	return ioctl(fd, 0xc020aa00, &[4]uint64{start, end - start, faults})
}

// Unregister lets the kernel treat memory as any other.
func (fd FD) Unregister(start, end uint64) error {
	return ioctl(fd, 0x8010aa01, &[2]uint64{start, end - start})
}

// Protect write-protects pages, also those that are not there yet.
func (fd FD) Protect(start, end uint64) error {
	return ioctl(fd, 0xc018aa06, &[3]uint64{start, end - start, 1})
}

// Unprotect removes the write protection of pages.
func (fd FD) Unprotect(start, end uint64) error {
	return ioctl(fd, 0xc018aa06, &[3]uint64{start, end - start})
}

// Copy puts pages where none are yet, and returns how many bytes of them are in.
func (fd FD) Copy(to uint64, content []byte) (uint64, error) {
	a := struct {
		to           uint64
		from         *byte
		length, mode uint64
		done         int64
	}{to: to, from: &content[0], length: uint64(len(content))}
	err := ioctl(fd, 0xc028aa03, &a)
	return uint64(max(a.done, 0)), err
}

// Zero is Copy for zeros.
func (fd FD) Zero(to, length uint64) (uint64, error) {
	a := [4]uint64{to, length}
	err := ioctl(fd, 0xc020aa04, &a)
	return uint64(max(int64(a[3]), 0)), err
}

// Changing tells whether a change of the mappings waits for its event to be read, or has only just ended.
func (fd FD) Changing() bool {
	_, err := fd.Zero(0, 0) // the kernel says that before it looks at the range
	return errors.Is(err, unix.EAGAIN)
}

// Wake has the threads that wait for these pages fault again.
func (fd FD) Wake(start, end uint64) error {
	return ioctl(fd, 0x8010aa02, &[2]uint64{start, end - start})
}

// WakeAll is Wake for the whole address space.
func (fd FD) WakeAll() error {
	const lowest, page = 1 << 16, 4096
	for top := uint64(1) << 57; top > lowest<<1; top >>= 1 { // the kernel refuses what is above its address space
		if err := fd.Wake(lowest, top-page); !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	return unix.EINVAL
}

// The events that a userfaultfd reports.
const (
	EventFault = 0x12 + iota
	EventFork
	EventRemap
	EventRemove
	EventUnmap
)

// MessageSize is the length of an event as it is read.
const MessageSize = 32

// Decode reads a message. Of the three numbers an event uses the first ones.
func Decode(b []byte) (event uint8, args [3]uint64) {
	n := binary.NativeEndian
	return b[0], [3]uint64{n.Uint64(b[8:]), n.Uint64(b[16:]), n.Uint64(b[24:])}
}
