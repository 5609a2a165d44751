package rootsync

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/internal/haste"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// A deleted file that is pinned keeps its blocks and its inode number. If others need those, it is evicted: its content moves into the log.

func (u *undo) deleted(o *object) bool {
	var st unix.Stat_t
	return statAt(o.pinDir, pinName(u.path, o.ino))(&st) == nil && st.Nlink == 1
}

// evict is called with mu held.
func (u *undo) evict(list ...*object) error {
	for _, o := range list {
		if err := u.saveWhole(o, o.pinDir, pinName(u.path, o.ino)); err != nil {
			return err
		}
	}
	if err := u.sync(); err != nil {
		return err
	}
	for _, o := range list {
		if err := unix.Unlinkat(o.pinDir, pinName(u.path, o.ino), 0); err != nil {
			return err
		}
		delete(u.pins, o.ino)
	}
	return nil
}

// vacate frees the inode number that an entry asks for, unless copying that entry after the commit costs less. A rehearsal only logs.
func (u *undo) vacate(e *vzpb.TreeEntry, rehearsal bool) error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	o, unknown := u.pins[e.Inode], e.Action == vzpb.TreeAction_TREE_ACTION_BEGIN && e.Size == 0
	switch {
	case o == nil, !unknown && uint64(o.bytes) > e.Size+blockBytes:
	case rehearsal:
		return u.saveWhole(o, o.pinDir, pinName(u.path, o.ino))
	case u.deleted(o):
		return u.evict(o)
	}
	return nil
}

// smallest lists deleted files that have so many bytes together, or all. Called with mu held.
func (u *undo) smallest(want int64) (list []*object, bytes int64) {
	for _, o := range slices.SortedFunc(maps.Values(u.pins), func(a, b *object) int { return cmp.Compare(a.bytes, b.bytes) }) {
		if bytes < want && u.deleted(o) {
			list, bytes = append(list, o), bytes+o.bytes
		}
	}
	return list, bytes
}

// withRoom calls f again as long as the tree is full and evictions may help.
func (u *undo) withRoom(f func() error) error {
	if u == nil {
		return f()
	}
	for {
		before := u.evictions.Load()
		err := f()
		if !NoRoom(err) {
			return err
		}
		if failed := u.makeRoom(); failed != nil || u.evictions.Load() == before { // another lane's counts too
			return cmp.Or(failed, err)
		}
	}
}

func (u *undo) makeRoom() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	const step = 2 * maxPayload
	list, _ := u.smallest(step)
	if len(list) == 0 {
		return nil
	}
	defer u.evictions.Add(1)
	if last := len(list) - 1; list[last].bytes > step {
		if err := u.evictPart(list[last], step); err != nil {
			return err
		}
		list = list[:last]
	}
	return cmp.Or(u.evict(list...), unix.Syncfs(u.root)) // blocks are free when the journal says so
}

// evictPart moves the first bytes that a pinned file still has into the log.
func (u *undo) evictPart(o *object, bytes int64) error {
	name := pinName(u.path, o.ino)
	fd, err := fstree.OpenBeneath(o.pinDir, name, unix.O_RDWR)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	o.bytes -= bytes
	var ranges [][2]int64
	for _, x := range (fstree.File{FD: fd}).Extents(o.size) {
		if n := min(x.Length, bytes); n > 0 {
			ranges, bytes = append(ranges, [2]int64{x.Offset, x.Offset + n}), bytes-n
		}
	}
	if len(ranges) == 0 {
		return u.evict(o)
	}
	end := ranges[len(ranges)-1][1]
	if err := cmp.Or(u.saveRanges(o, o.pinDir, name, ranges...), u.sync()); err != nil {
		return err
	}
	return punch(fd, 0, end)
}

// lighten evicts all that it can before a hasty commit, if there is plenty of room.
func (u *undo) lighten(ctx context.Context) error {
	const plenty = 1 << 30
	if u == nil || !haste.In(ctx) {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	list, bytes := u.smallest(math.MaxInt64)
	if len(list) == 0 || u.room != nil && u.room(uint64(2*bytes+plenty)) != nil {
		return nil
	}
	return u.evict(list...)
}
