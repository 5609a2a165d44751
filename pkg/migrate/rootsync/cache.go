package rootsync

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// dropCache removes the files that were written and synced from the page cache. A cached page stays charged to the cgroup that wrote it first,
// and cgroup v2 counts its writeback against that one's I/O limits, whoever changes it later.
func (r *Receiver) dropCache() error {
	r.mu.Lock()
	paths := r.cached
	r.cached = nil
	r.mu.Unlock()
	fstree.SortPaths(paths)
	c := fstree.NewCursor(r.root)
	defer c.Close()
	for _, path := range slices.CompactFunc(paths, func(a, b *fstree.Path) bool { return *a == *b }) {
		fd, err := c.Open(path, unix.O_RDONLY)
		if err == nil {
			if !program(fd) {
				err = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)
			}
			unix.Close(fd)
		}
		if ignoreGone(err) != nil && err != unix.ESPIPE && err != unix.ENXIO { // a FIFO or a socket has the name by now
			return fmt.Errorf("drop %v from the page cache: %w", path, err)
		}
	}
	return nil
}

// program tells whether a file is an executable or a library. Nobody overwrites those, and the restored processes need them at once.
func program(fd int) bool {
	var magic [4]byte
	n, _ := unix.Pread(fd, magic[:], 0) // what cannot be read is none
	return n == len(magic) && string(magic[:]) == "\x7fELF"
}
