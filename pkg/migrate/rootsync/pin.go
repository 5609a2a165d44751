package rootsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// A pin is a hard link that keeps a file of the base for a rollback when it loses a name, so that its content need not be logged. The first
// are in the tree's root. Since a directory may never shrink, the rest are on the shelf, a directory in it.

const (
	rootPins = 256
	// copyBudget is how much content a log takes in place of pins: small rounds then need fewer syncs, and leave nothing in the tree.
	copyBudget = 1 << 20
)

func pinPrefix(log string) string { return ".undo-" + filepath.Base(log) + "-" }

func pinName(log string, ino uint64) string { return fmt.Sprint(pinPrefix(log), ino) }

func shelfName(log string) string { return ".pins-" + filepath.Base(log) }

// keep sees to it that a file can be put back after it has lost a name.
func (u *undo) keep(o *object, dir int, name string) error {
	if o.whole || u.pins[o.ino] != nil {
		return nil
	}
	if o.bytes <= copyBudget-u.copied {
		u.copied += o.bytes
	} else if err := u.pin(o, dir, name); !NoRoom(err) && err != unix.EMLINK && err != unix.EXDEV {
		return err
	}
	return u.saveWhole(o, dir, name)
}

func (u *undo) pin(o *object, dir int, name string) error {
	if !u.pinned { // the log leads to its pins, and has the root's time
		_, _, err := u.object(&u.top, u.root, ".")
		if err = errors.Join(err, u.sync()); err != nil {
			return err
		}
		u.pinned = true
	}
	if u.shelf == u.root && len(u.pins) >= rootPins {
		if err := u.makeShelf(); err != nil {
			return err
		}
	}
	if err := unix.Linkat(dir, name, u.shelf, pinName(u.path, o.ino), 0); err != nil {
		return err
	}
	o.pinDir, u.pins[o.ino], u.newPins = u.shelf, o, true
	u.limits.allow(Limits{Bytes: uint64(o.bytes), Inodes: 1})
	return nil
}

func (u *undo) makeShelf() error {
	name := shelfName(u.path)
	if err := u.aside(creation{u.root, name, func() error { return unix.Mkdirat(u.root, name, 0o700) }, nil}); err != nil {
		return err
	}
	fd, err := fstree.OpenBeneath(u.root, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err == nil {
		u.shelf = fd
		u.log(&vzpb.TreeUndo{Kind: vzpb.TreeUndo_SHELF})
	}
	return err
}

// Write appends to the log's file. No record gets there before the pins that it relies on are durable.
func (u *undo) Write(p []byte) (int, error) {
	if u.newPins {
		if err := errors.Join(unix.Fsync(u.root), unix.Fsync(u.shelf)); err != nil {
			return 0, err
		}
		u.newPins = false
	}
	return u.file.Write(p)
}

// Pinned tells whether the tree has entries that only [Receiver.Commit] removes.
func (r *Receiver) Pinned() bool {
	return r.undo != nil && (len(r.undo.pins) > 0 || r.undo.shelf != r.root)
}

// unpin durably removes a log's pins. hashes may be nil.
func unpin(root int, log string, hashes *Hashes) error {
	var before unix.Stat_t
	if err := unix.Fstat(root, &before); err != nil {
		return err
	}
	err := fstree.Traverse(context.Background(), root, func(dir int, p *fstree.Path) (bool, error) {
		if !strings.HasPrefix(p.Name(), pinPrefix(log)) {
			return p.Name() == shelfName(log), nil
		}
		fd, err := fstree.OpenBeneath(dir, p.Name(), unix.O_PATH)
		if err != nil {
			return false, err
		}
		defer unix.Close(fd)
		var st unix.Stat_t
		if err = errors.Join(unix.Unlinkat(dir, p.Name(), 0), unix.Fstat(fd, &st)); err == nil {
			hashes.renamed(st.Ino, statAt(fd, ""))
		}
		return false, err
	}, func(dir int, p *fstree.Path) error { return fstree.RemoveAt(dir, p.Name()) })
	return errors.Join(err, fstree.File{FD: root}.SetMtime(time.Unix(before.Mtim.Unix())), unix.Fsync(root))
}

// DiscardUndo removes a log that will not be rolled back (again), and what it has in the tree at root.
func DiscardUndo(root, log string) error {
	fd, err := fstree.OpenRoot(root)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unpin(fd, log, nil); err != nil {
		return err
	}
	return removeLog(log)
}

func removeLog(log string) error {
	if err := os.Remove(log); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
