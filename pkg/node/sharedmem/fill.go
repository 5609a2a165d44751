package sharedmem

import (
	"cmp"
	"context"
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// Extent is pages of a file in memory, and where their content is.
type Extent struct {
	To           *os.File
	First, Pages uint64
	From         *os.File // nil: they are zeros, and To has none of them yet
	At           int64    // in From, at the start of a page
}

// Fill is [Charge] that also writes the content, on several processors at once.
func Fill(ctx context.Context, extents []Extent, cgroup string, command []string) error {
	var o order
	for _, e := range extents {
		o.add(e)
	}
	return o.run(ctx, cgroup, command)
}

// From linux/userfaultfd.h.
const (
	uffdVersion     = 0xaa
	uffdAPI         = 0xc018aa3f
	uffdRegister    = 0xc020aa00
	uffdCopy        = 0xc028aa03
	registerMissing = 1
)

func ioctl(fd int, request uintptr, args ...uint64) bool {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(&args[0])))
	return errno == 0
}

// openUserfaultfd returns -1 if the kernel has none.
func openUserfaultfd() int {
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC, 0, 0)
	if errno != 0 || !ioctl(int(fd), uffdAPI, uffdVersion, 0, 0) {
		return -1
	}
	return int(fd)
}

// fewPages is the number below which mapping them costs more than it saves.
const fewPages = 64

// copyContent does a step that has content.
func copyContent(uffd int, s step) error {
	at, size := int64(s.First*memory.PageSize), int(s.Pages*memory.PageSize)
	if s.Pages < fewPages {
		content := make([]byte, size)
		if n, err := unix.Pread(int(s.From), content, s.At); n != size {
			return os.NewSyscallError("read", cmp.Or(err, io.ErrUnexpectedEOF))
		}
		return writeAt(int(s.To), at, content)
	}
	content, err := unix.Mmap(int(s.From), s.At, size, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
	if err != nil {
		return os.NewSyscallError("mmap", err)
	}
	defer func() { _ = unix.Munmap(content) }() // cannot fail
	if insert(uffd, int(s.To), at, content) {
		return nil
	}
	return writeAt(int(s.To), at, content)
}

func writeAt(file int, at int64, content []byte) error {
	for done := 0; done < len(content); {
		n, err := unix.Pwrite(file, content[done:], at+int64(done))
		if err != nil {
			return os.NewSyscallError("write", err)
		}
		done += n
	}
	return nil
}

// insert adds pages to a tmpfs file without the file's lock, by which writers would wait for each other. It fails, perhaps halfway, for other
// files, for pages that are there, and behind the file's end.
func insert(uffd, file int, at int64, content []byte) bool {
	to, err := unix.Mmap(file, at, len(content), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(to) }() // cannot fail
	address := func(b []byte) uint64 { return uint64(uintptr(unsafe.Pointer(&b[0]))) }
	size := uint64(len(content))
	return ioctl(uffd, uffdRegister, address(to), size, registerMissing, 0) && ioctl(uffd, uffdCopy, address(to), address(content), size, 0, 0)
}
