package rootsync

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"golang.org/x/sys/unix"
)

// Limits are what a stream may make on this host. 0 is no limit.
type Limits struct {
	Bytes  uint64 // allocated on disk
	Inodes uint64
	// OwnFileSystem: nothing else is on the tree's file system, so the stream may choose inode numbers. See [Sender.KeepInodes].
	OwnFileSystem bool
	// Uncached: [Receiver.Sync] drops what was written from the page cache, so that the receiver's cgroup does not stay its owner.
	Uncached bool
}

// LimitError says that the stream wants more than was reserved.
type LimitError struct {
	What  string
	Limit uint64
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("the root file system needs more than the %d %s that are reserved here", e.Limit, e.What)
}

// room keeps a tree within its limits. It counts what is added and never what goes, so its count is never too low; when it reaches a limit,
// the tree is measured.
type room struct {
	root   int
	limits Limits

	mu   sync.Mutex
	used Limits
}

func newRoom(root int, l Limits) *room {
	if l.Bytes == 0 {
		l.Bytes = math.MaxUint64
	}
	if l.Inodes == 0 {
		l.Inodes = math.MaxUint64
	}
	return &room{root: root, limits: l}
}

// blockBytes is what the file system allocates at least.
const blockBytes = 4096

// bytes is asked before size bytes are written at off of some file.
func (r *room) bytes(off, size uint64) error {
	return r.take(Limits{Bytes: (off+size+blockBytes-1)/blockBytes*blockBytes - off/blockBytes*blockBytes})
}

// inode is asked before something is made.
func (r *room) inode() error { return r.take(Limits{Inodes: 1}) }

func (r *room) take(n Limits) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Bytes += n.Bytes
	r.used.Inodes += n.Inodes
	if r.used.Bytes <= r.limits.Bytes && r.used.Inodes <= r.limits.Inodes {
		return nil
	}
	used, err := measure(r.root)
	if err != nil {
		return fmt.Errorf("measure the tree: %w", err)
	}
	r.used = Limits{Bytes: used.Bytes + n.Bytes, Inodes: used.Inodes + n.Inodes}
	switch {
	case r.used.Bytes > r.limits.Bytes:
		return &LimitError{"bytes", r.limits.Bytes}
	case r.used.Inodes > r.limits.Inodes:
		return &LimitError{"files", r.limits.Inodes}
	}
	return nil
}

// measure adds up what is below an opened directory. Files that come and go meanwhile may be missed.
func measure(dirfd int) (sum Limits, err error) {
	seen := map[inode]bool{}
	var dir func(parent int, name string) error
	dir = func(parent int, name string) error {
		fd, err := beneath(parent, name, unix.O_RDONLY|unix.O_DIRECTORY)
		if err != nil {
			return ignoreGone(err)
		}
		defer unix.Close(fd)
		buf := make([]byte, 32<<10)
		for {
			n, err := unix.Getdents(fd, buf)
			if err != nil || n <= 0 {
				return err
			}
			_, _, names := unix.ParseDirent(buf[:n], -1, nil)
			for _, name := range names {
				var st unix.Stat_t
				if err := unix.Fstatat(fd, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
					if errors.Is(err, unix.ENOENT) {
						continue
					}
					return err
				}
				if id := (inode{st.Dev, st.Ino}); st.Nlink > 1 && st.Mode&unix.S_IFMT != unix.S_IFDIR {
					if seen[id] {
						continue
					}
					seen[id] = true
				}
				sum.Inodes++
				sum.Bytes += uint64(st.Blocks) * 512
				if st.Mode&unix.S_IFMT == unix.S_IFDIR {
					if err := dir(fd, name); err != nil {
						return err
					}
				}
			}
		}
	}
	err = dir(dirfd, "")
	return sum, err
}
