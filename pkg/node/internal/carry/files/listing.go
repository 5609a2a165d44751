package files

import (
	"errors"
	"fmt"
	"io"
	"math"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// BlockerDirectory is the code of a listing or a walk that is under way.
const BlockerDirectory = "directory"

// Listings is the unit for open directories whose offsets mean something else on the target. It waits for those that are half read, and keeps
// those that were read to their end there.
type Listings struct{ Ended []Ended }

// Ended is a directory that was read to its end.
type Ended struct {
	carry.Ref
	// Marked is the type of its file system if the offset is that one's mark for the end, which is the same in each copy; else 0.
	Marked int64
}

// Name implements [carry.Unit].
func (*Listings) Name() string { return "listings" }

// listing is an open directory that is not at its beginning.
type listing struct {
	carry.File
	ended  bool
	marked int64
	// empty: it is in a ramfs and has only "." and "..", so CRIU alone keeps it at the end. A getty has its credentials open like that.
	empty bool
}

func listings(g *carry.Guest) (all []listing, err error) {
	files, err := changing(g)
	for _, f := range files {
		if !f.isDir() || f.kept.Order {
			continue
		}
		l, err := listingOf(g, f)
		if l != nil {
			all = append(all, *l)
		}
		if err != nil && !carry.Gone(err) {
			return nil, err
		}
	}
	return all, err
}

// listingOf returns nil for a directory that is at its beginning.
func listingOf(g *carry.Guest, f opened) (_ *listing, err error) {
	offset := offsetOf(f)
	if offset == 0 {
		return nil, nil
	}
	var fs unix.Statfs_t
	if err := f.Look(func(l procfd.Link) error { return unix.Statfs(l.Name, &fs) }); err != nil {
		return nil, err
	}
	l := &listing{File: f.File, empty: fs.Type == unix.RAMFS_MAGIC && offset == 2}
	switch {
	case offset == math.MaxInt32 || offset == math.MaxInt64:
		l.ended, l.marked = true, fs.Type
	case fs.Type != unix.EXT4_SUPER_MAGIC || offset <= math.MaxUint32: // else a hash, and ext4 would have marked the end
		l.ended, err = endsAt(g, f, offset)
	}
	if errors.Is(err, unix.ENOTDIR) { // its number was reused
		return nil, nil
	}
	return l, err
}

// offsetOf returns 0 for a descriptor that was closed meanwhile.
func offsetOf(f opened) int64 {
	state, _ := f.State()
	return state.Offset
}

// endsAt reads a directory from an offset on, with a descriptor of its own. Watches see that, so it is done once for each state of the directory.
func endsAt(g *carry.Guest, f opened, offset int64) (bool, error) {
	type key struct {
		device, inode uint64
		changed       unix.StatxTimestamp
		offset        int64
	}
	return carry.Keep(g, key{deviceOf(&f.st), f.st.Ino, f.st.Ctime, offset}, func() (bool, error) {
		var fd int
		err := f.Look(func(l procfd.Link) (err error) {
			fd, err = unix.Open(l.Name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOATIME|unix.O_CLOEXEC, 0)
			return err
		})
		if err != nil {
			return false, err
		}
		defer unix.Close(fd)
		if _, err := unix.Seek(fd, offset, io.SeekStart); err != nil {
			return false, err
		}
		var buf [512]byte // holds the longest name
		n, err := unix.Getdents(fd, buf[:])
		return n == 0, err
	})
}

// Busy implements [carry.Waiter].
func (*Listings) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := listings(g)
	for _, l := range all {
		if !l.ended {
			found = append(found, l.Process.Blocker(BlockerDirectory, fmt.Sprintf("has read a part of the directory %q, whose order differs on the target", l.Link),
				"try again when it has read the rest, keep the directory in an image, or "+carry.RestartRemedy))
		}
	}
	return found, err
}

// Save implements [carry.Saver].
func (u *Listings) Save(g *carry.Guest) error {
	all, err := listings(g)
	u.Ended = nil
	for _, l := range all {
		if l.ended {
			u.Ended = append(u.Ended, Ended{l.Ref(), l.marked})
		}
		if l.ended && l.marked == 0 && !l.empty {
			g.Require(u, fmt.Sprintf("the place in the directory %q", l.Link))
		}
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *Listings) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	for _, e := range u.Ended {
		err := g.With(e.Ref, func(fd int) error {
			var fs unix.Statfs_t
			if err := unix.Fstatfs(fd, &fs); err != nil || fs.Type == e.Marked {
				return err
			}
			if _, err := unix.Seek(fd, 0, io.SeekStart); err != nil {
				return err
			}
			_, err := carry.ReadDir(fd)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
