package lazypages

import (
	"bytes"
	"errors"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// A page that put is done with must be there, also if its mapping was just being moved.
func TestPutDuringAMove(t *testing.T) {
	const size, remapEvents = 32 << 20, 1 << 2
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|uffd.UserModeOnly, 0, 0)
	if errno != 0 {
		t.Skip(errno)
	}
	defer unix.Close(int(fd))
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(uffd.FD(fd).Enable(remapEvents))
	s, page := &space{}, bytes.Repeat([]byte{1}, pageSize)
	s.uffd.Store(int32(fd))
	for range 100 {
		from, err := unix.MmapPtr(-1, 0, nil, 2*size+pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
		check(err)
		mem := unsafe.Slice((*byte)(from), 2*size+pageSize)
		to := mem[size+pageSize:]
		start := uint64(uintptr(from))
		check(uffd.FD(fd).Register(start, start+size, uffd.Missing))
		moved, done := make(chan error), uint64(0)
		for ; err == nil && done < size; done += pageSize {
			if done == 256*pageSize {
				go func() {
					_, err := unix.MremapPtr(from, size, unsafe.Pointer(&to[0]), size, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED)
					moved <- err
				}()
			}
			if _, err = s.put(start+done, start+done+pageSize, page); errors.Is(err, unix.EAGAIN) {
				break
			}
			check(err)
		}
		_, err = unix.Read(int(fd), make([]byte, uffd.MessageSize))
		away := start + size + pageSize
		check(errors.Join(err, <-moved, uffd.FD(fd).Unregister(away, away+size)))
		if i := bytes.IndexByte(to[:done], 0); i >= 0 {
			t.Fatalf("page %d of %d is lost", i/pageSize, done/pageSize)
		}
		check(unix.MunmapPtr(unsafe.Pointer(&mem[size]), size+pageSize)) // the rest may be in use again
	}
}
