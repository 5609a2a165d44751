package rootsync

import (
	"context"
	"fmt"
	"math"
	"sync"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// Limits are what a stream may make on this host. 0 is no limit.
type Limits struct {
	Bytes  uint64 // allocated on disk
	Inodes uint64
	// OwnFileSystem: nothing else is on the tree's file system, so the stream may choose inode numbers. See [Sender.KeepInodes].
	OwnFileSystem bool
	// Uncached: [Receiver.Sync] drops what was written from the page cache, so that the receiver's cgroup does not stay its owner.
	Uncached bool
	// IDBase and IDCount are the container's user and group IDs; a count of 0 is all. No file gets set-id bits or capabilities of another ID.
	IDBase, IDCount uint32
	// Privileged allows the attributes of [Sender.Privileged].
	Privileged bool
	// Volume: the tree is not a root, which changes the advice of a [LimitError].
	Volume bool
}

// LimitError says that the stream wants more than was reserved.
type LimitError struct {
	What  string
	Limit uint64

	volume bool
}

func (e *LimitError) Error() string {
	if e.volume {
		return fmt.Sprintf("it needs more than the %d %s that are reserved here; delete files in it, or raise its size with --volume", e.Limit, e.What)
	}
	return fmt.Sprintf("the root file system needs more than the %d %s that are reserved here; delete files in it, or raise its --diskspace or --diskinodes", e.Limit, e.What)
}

// room keeps a tree within its limits. It counts what is added and never what goes, so its count is never too low; when it reaches a limit,
// the tree is measured.
type room struct {
	root   int
	limits Limits

	mu    sync.Mutex
	used  Limits
	extra Limits // see allow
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

// allow raises the limits by what only a rollback needs, until revoke.
func (r *room) allow(n Limits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.extra.Bytes, r.extra.Inodes = r.extra.Bytes+n.Bytes, r.extra.Inodes+n.Inodes
}

func (r *room) revoke() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.extra = Limits{}
}

func (r *room) take(n Limits) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Bytes += n.Bytes
	r.used.Inodes += n.Inodes
	if r.check() == nil {
		return nil
	}
	used, err := fstree.Measure(context.Background(), r.root)
	if err != nil {
		return fmt.Errorf("measure the tree: %w", err)
	}
	r.used = Limits{Bytes: used.Bytes + n.Bytes, Inodes: used.Inodes - 1 + n.Inodes} // the root was there
	return r.check()
}

func (r *room) check() error {
	switch {
	case r.used.Bytes-min(r.extra.Bytes, r.used.Bytes) > r.limits.Bytes:
		return &LimitError{"bytes", r.limits.Bytes, r.limits.Volume}
	case r.used.Inodes-min(r.extra.Inodes, r.used.Inodes) > r.limits.Inodes:
		return &LimitError{"files", r.limits.Inodes, r.limits.Volume}
	}
	return nil
}
