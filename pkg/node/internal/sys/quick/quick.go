// Package quick is for the thousands of small files that are read and written while a container is frozen. Package os offers each file to the
// runtime's poller, which doubles the system calls.
package quick

import (
	"cmp"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

func open(path string, flags int, mode uint32) (int, error) {
	for {
		if fd, err := unix.Open(path, flags|unix.O_CLOEXEC, mode); err != unix.EINTR {
			return fd, failed("open", path, err)
		}
	}
}

// Open is [os.OpenFile] for a file that exists.
func Open(path string, flags int) (*os.File, error) {
	fd, err := open(path, flags, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

func failed(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: op, Path: path, Err: err}
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// readSize is the least that one call asks for, and the most that the first does: for a sysctl the kernel clears as much.
const readSize = 4096

// Read lends use the content of a file.
func Read(path string, use func([]byte) error) error { return read(path, unix.Read, use) }

func read(path string, call func(int, []byte) (int, error), use func([]byte) error) error {
	fd, err := open(path, unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	kept := buffers.Get().(*[]byte)
	defer buffers.Put(kept)
	for b := (*kept)[:0]; ; {
		more := readSize + 2*len(b)
		b = slices.Grow(b, more)
		switch n, err := call(fd, b[len(b):len(b)+more]); {
		case err == unix.EINTR:
		case err != nil:
			return failed("read", path, err)
		case n == 0:
			*kept = b
			return use(b)
		default:
			b = b[:len(b)+n]
		}
	}
}

// Names lists a directory, in its own order.
func Names(dir string) (names []string, err error) {
	err = read(dir, unix.Getdents, func(b []byte) error {
		_, _, names = unix.ParseDirent(b, -1, nil)
		return nil
	})
	return names, err
}

// WriteFile is [os.WriteFile].
func WriteFile(path string, b []byte, mode uint32) error {
	fd, err := open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC, mode)
	if err != nil {
		return err
	}
	for len(b) > 0 && (err == nil || err == unix.EINTR) {
		var n int
		if n, err = unix.Write(fd, b); n == 0 {
			err = io.ErrShortWrite
		}
		b = b[max(n, 0):]
	}
	return failed("write", path, cmp.Or(err, unix.Close(fd)))
}

// Map calls f for all items on several processors, and returns the results in order. f must not depend on the caller's thread.
func Map[T, R any](items []T, f func(T) R) []R {
	const least = 6 // items that are worth waking a thread for
	results := make([]R, len(items))
	var taken atomic.Int64
	work := func() {
		for i := taken.Add(1); i <= int64(len(items)); i = taken.Add(1) {
			results[i-1] = f(items[i-1])
		}
	}
	var others sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(items)/least) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
	return results
}
