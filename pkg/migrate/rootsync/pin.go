package rootsync

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// A pin is a hard link in the tree's root that keeps a renamed file for a rollback, so that its content need not be logged. It takes no
// inode number, and crosses no quota.

func pinPrefix(log string) string { return ".undo-" + filepath.Base(log) + "-" }

func pinName(log string, ino uint64) string { return fmt.Sprint(pinPrefix(log), ino) }

func (u *undo) pin(s *spot, o *object, parent int, name string) error {
	if _, _, err := u.object(&u.top, u.root, "."); err != nil {
		return err
	}
	if err := u.sync(); err != nil {
		return err
	}
	if err := unix.Linkat(parent, name, u.root, pinName(u.path, o.ino), 0); err != nil && err != unix.EEXIST {
		return err
	}
	u.pins[o.ino] = o
	if err := unix.Fsync(u.root); err != nil {
		return err
	}
	u.saveName(s, o.ino)
	return nil
}

// release moves into the log the pinned files that have lost their last name, since others may need their room and their number.
func (u *undo) release() (some bool, err error) {
	if u == nil {
		return false, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for ino, o := range u.pins {
		var st unix.Stat_t
		name := pinName(u.path, ino)
		if err := statAt(u.root, name)(&st); err != nil {
			return some, err
		}
		if st.Nlink > 1 {
			continue
		}
		if err := errors.Join(u.saveWhole(o, u.root, name), u.sync()); err != nil {
			return some, err
		}
		if err := unix.Unlinkat(u.root, name, 0); err != nil {
			return some, err
		}
		delete(u.pins, ino)
		some = true
	}
	return some, nil
}

// Pinned tells whether the tree has entries that only [Receiver.Commit] removes.
func (r *Receiver) Pinned() bool { return r.undo != nil && len(r.undo.pins) > 0 }

// unpin durably removes a log's pins. hashes may be nil.
func unpin(root int, log string, hashes *Hashes) error {
	var before unix.Stat_t
	names, err := fstree.ReadNames(root, make([]byte, 32<<10))
	if err = errors.Join(err, unix.Fstat(root, &before)); err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasPrefix(name, pinPrefix(log)) {
			continue
		}
		fd, err := fstree.OpenBeneath(root, name, unix.O_PATH)
		if err != nil {
			return err
		}
		var st unix.Stat_t
		if err = errors.Join(unix.Unlinkat(root, name, 0), unix.Fstat(fd, &st)); err == nil {
			hashes.renamed(st.Ino, statAt(fd, ""))
		}
		if unix.Close(fd); err != nil {
			return err
		}
	}
	return errors.Join(fstree.File{FD: root}.SetMtime(time.Unix(before.Mtim.Unix())), unix.Fsync(root))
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
