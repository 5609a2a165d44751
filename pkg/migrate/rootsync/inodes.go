package rootsync

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// KeepInodes has the Sender name each entry's inode number. The receiver's tree must be alone on an ext4 file system with a journal and
// at least as many inodes.
func (s *Sender) KeepInodes() { s.keepInodes = true }

// inodeOf is the inode number to send for n.
func (s *Sender) inodeOf(n *node) uint64 {
	if !s.keepInodes {
		return 0
	}
	return n.meta.ino
}

// numbering gives new entries the inode numbers that the sender names, by way of ext4's inode_goal: the next inode is that one if it is
// free. It may not be, since a file that had the number before is replaced later in the round, or in the next one. The entry is then
// misplaced: it gets a number from the end of the table, and is copied to its own when a round ends.
type numbering struct {
	mu        sync.Mutex // the goal is one for the whole file system
	goal      *os.File   // nil: no number was named yet
	last      uint64     // the highest number
	spare     uint64     // how many were taken from the end
	misplaced map[uint64]*misplaced
}

// misplaced is kept by the number that the entry has.
type misplaced struct {
	want  uint64
	paths []*fstree.Path // all names that it was given; it may have lost some
}

func (n *numbering) open(root int) error {
	if n.goal != nil {
		return nil
	}
	var fs unix.Statfs_t
	path, err := ext4Setting(root, "inode_goal")
	if err = errors.Join(err, unix.Fstatfs(root, &fs)); err == nil {
		n.goal, err = os.OpenFile(path, os.O_WRONLY, 0)
	}
	if err != nil {
		return fmt.Errorf("inode numbers cannot be kept here: %w", err)
	}
	n.last, n.misplaced = fs.Files, map[uint64]*misplaced{}
	return nil
}

func (n *numbering) aim(number uint64) error {
	_, err := n.goal.WriteAt(strconv.AppendUint(nil, number, 10), 0)
	return err
}

// nextSpare keeps a misplaced entry from taking the number of the next one, which would take that of the next.
func (n *numbering) nextSpare() uint64 {
	n.spare++
	return n.last - (n.spare-1)%n.last
}

// stepAside has what others make between the rounds take numbers that the sender is unlikely to name. Twins bind sockets, and make deleted files.
func (n *numbering) stepAside() error { return n.aim(n.last - min(4096, n.last/8)) }

// creation makes an entry under a name that is free, and undoes that.
type creation struct {
	parent int
	name   string
	create func() error
	fd     *int // that create has opened, if any
}

// at creates with a goal, and returns the number that the entry has got.
func (n *numbering) at(goal uint64, c creation) (uint64, error) {
	if err := n.aim(goal); err != nil {
		return 0, err
	}
	if err := c.create(); err != nil {
		return 0, err
	}
	var st unix.Stat_t
	err := unix.Fstatat(c.parent, c.name, &st, unix.AT_SYMLINK_NOFOLLOW)
	delete(n.misplaced, st.Ino) // whatever had the number is gone
	return st.Ino, err
}

func (c creation) undo() error {
	if c.fd != nil {
		unix.Close(*c.fd)
	}
	return fstree.RemoveAt(c.parent, c.name)
}

// create makes the entry at path with the number want, or as a misplaced one.
func (n *numbering) create(root int, path *fstree.Path, want uint64, c creation) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.open(root); err != nil {
		return err
	}
	if want > n.last {
		return fmt.Errorf("inode number %d, and the image here has only %d", want, n.last)
	}
	got, err := n.at(want, c)
	if err != nil || got == want {
		return err
	}
	if err := c.undo(); err != nil {
		return err
	}
	if got, err = n.at(n.nextSpare(), c); err == nil && got != want {
		n.misplaced[got] = &misplaced{want, []*fstree.Path{path}}
	}
	return err
}

// aside makes an entry of the receiver's own, out of the way of the sender's.
func (r *Receiver) aside(c creation) error {
	n := &r.numbers
	n.mu.Lock()
	defer n.mu.Unlock()
	if !r.keepInodes {
		return c.create()
	}
	if err := n.open(r.root); err != nil {
		return err
	}
	_, err := n.at(n.nextSpare(), c)
	return err
}

// named notes that an entry has got another name.
func (n *numbering) named(parent int, path *fstree.Path) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var st unix.Stat_t
	if len(n.misplaced) > 0 && unix.Fstatat(parent, path.Name(), &st, unix.AT_SYMLINK_NOFOLLOW) == nil {
		if m := n.misplaced[st.Ino]; m != nil {
			m.paths = append(m.paths, path)
		}
	}
}

// close leaves the file system to choose numbers again.
func (n *numbering) close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.goal == nil {
		return nil
	}
	return errors.Join(n.aim(0), n.goal.Close())
}

// CheckInodes returns an error unless every entry has the number that the sender has named. Call it after the last round, and again
// after a commit: until then pins may have some of the numbers.
func (r *Receiver) CheckInodes() error {
	if r.Pinned() {
		return nil
	}
	r.numbers.mu.Lock()
	defer r.numbers.mu.Unlock()
	for _, m := range r.numbers.misplaced {
		return fmt.Errorf("%v cannot get its inode number %d", m.paths[0], m.want)
	}
	return nil
}
