package sharedmem

import (
	"cmp"
	"context"
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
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

// FewPages is how many pages are not worth a process under the freeze: see [Write].
const FewPages = 256

// Write is [Fill] without a process. The pages are charged to the caller.
func Write(extents []Extent) error {
	for _, e := range extents {
		s := step{To: int64(e.To.Fd()), From: noFile, At: e.At, First: e.First, Pages: e.Pages}
		if e.From != nil {
			s.From = int64(e.From.Fd())
		}
		if err := s.do(noFile); err != nil {
			return err
		}
	}
	return nil
}

func (s step) do(fd uffd.FD) error {
	if s.From != noFile {
		return copyContent(fd, s)
	}
	for {
		if err := unix.Fallocate(int(s.To), 0, int64(s.First*memory.PageSize), int64(s.Pages*memory.PageSize)); err != unix.EINTR {
			return os.NewSyscallError("fallocate", err)
		}
	}
}

// leastMapped is the number below which mapping them costs more than it saves.
const leastMapped = 64

// copyContent does a step that has content.
func copyContent(fd uffd.FD, s step) error {
	at, size := int64(s.First*memory.PageSize), int(s.Pages*memory.PageSize)
	if s.Pages < leastMapped {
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
	if insert(fd, int(s.To), at, content) {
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
func insert(fd uffd.FD, file int, at int64, content []byte) bool {
	to, err := unix.Mmap(file, at, len(content), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(to) }() // cannot fail
	start := uint64(uintptr(unsafe.Pointer(&to[0])))
	if err = fd.Register(start, start+uint64(len(to)), uffd.Missing); err == nil {
		_, err = fd.Copy(start, content)
	}
	return err == nil
}
