package fswatch

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/internal/fanotify"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"golang.org/x/sys/unix"
)

// inode names a file. Each btrfs subvolume has a device number of its own, and counts its inodes for itself.
type inode struct{ dev, ino uint64 }

// changes are sets of names in the tree and of inodes.
type changes struct {
	names  map[string]bool // true: with everything below
	inodes map[inode]struct{}

	visited  bool // a process of the host has opened a file
	overlaid bool // an overlay was mounted
}

func newChanges() changes {
	return changes{names: make(map[string]bool), inodes: make(map[inode]struct{})}
}

func (c *changes) size() int { return len(c.names) + len(c.inodes) }

func (c *changes) name(name string, below bool) { c.names[name] = c.names[name] || below }

// dirty is the answer, together with what is in use.
func (c changes) dirty(u use, rootDev uint64) rootsync.Dirty {
	var d rootsync.Dirty
	for name, below := range c.names {
		if below {
			d.Trees = append(d.Trees, name)
		} else {
			d.Names = append(d.Names, name)
		}
	}
	inodes := maps.Clone(u.mapped)
	maps.Copy(inodes, c.inodes)
	for ino := range inodes {
		delete(u.open, ino)
	}
	d.Subvolumes = map[uint64]rootsync.Subvolume{}
	for _, i := range sorted(inodes) {
		s := d.Subvolumes[i.dev]
		s.Inodes = append(s.Inodes, i.ino)
		d.Subvolumes[i.dev] = s
	}
	for _, i := range sorted(u.open) {
		s := d.Subvolumes[i.dev]
		s.Open = append(s.Open, i.ino)
		d.Subvolumes[i.dev] = s
	}
	d.Inodes, d.Open = d.Subvolumes[rootDev].Inodes, d.Subvolumes[rootDev].Open
	if delete(d.Subvolumes, rootDev); len(d.Subvolumes) == 0 {
		d.Subvolumes = nil
	}
	slices.Sort(d.Names)
	slices.Sort(d.Trees)
	return d
}

func sorted(set map[inode]struct{}) []inode {
	return slices.SortedFunc(maps.Keys(set), func(a, b inode) int { return cmp.Compare(a.ino, b.ino) })
}

// tree is the watched directory.
type tree struct {
	root    int
	dev     uint64
	kind    int64 // of its file system
	overlay bool
	btrfs   bool // files with any device number may be in it
}

func openTree(root string) (tree, error) {
	fd, err := unix.Open(root, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return tree{}, err
	}
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(fd, &st), unix.Fstatfs(fd, &fs)); err != nil {
		unix.Close(fd)
		return tree{}, err
	}
	return tree{root: fd, dev: st.Dev, kind: fs.Type, overlay: fs.Type == unix.OVERLAYFS_SUPER_MAGIC, btrfs: fs.Type == unix.BTRFS_SUPER_MAGIC}, nil
}

// stamps tells whether it is known when the file system moves time stamps.
func (t tree) stamps() bool {
	return t.kind == unix.EXT4_SUPER_MAGIC || t.kind == unix.XFS_SUPER_MAGIC || t.btrfs
}

func (t tree) close() { unix.Close(t.root) }

// errMoving: a parent of the tree was renamed meanwhile.
var errMoving = errors.New("the tree is being moved")

// resolve turns events into names and inodes. What is outside of the tree is left out. Doing it twice does no harm.
func (t tree) resolve(raw map[string]uint64, to *changes) error {
	type event struct {
		fanotify.Subject
		mask uint64
	}
	all := make([]event, 0, len(raw))
	for info, mask := range raw {
		s, err := fanotify.Parse([]byte(info))
		if err != nil {
			return err
		}
		all = append(all, event{s, mask})
	}
	// One look at each directory.
	slices.SortFunc(all, func(a, b event) int { return cmp.Compare(a.Dir, b.Dir) })
	for range 3 {
		before, _, err := fanotify.Path(t.root)
		if err != nil {
			return err
		}
		d := dir{fd: -1}
		for i, e := range all {
			if i == 0 || e.Dir != all[i-1].Dir {
				d.close()
				if d, err = t.dir(e.Dir, before); err != nil {
					return err
				}
			}
			if err := t.event(d, e.Subject, e.mask, to); err != nil {
				d.close()
				return err
			}
		}
		d.close()
		after, _, err := fanotify.Path(t.root)
		if err != nil {
			return err
		}
		if after == before {
			return nil
		}
	}
	return errMoving
}

// dir is an opened directory of an event.
type dir struct {
	fd     int // -1: there is none, or it does not exist any more
	path   string
	inTree bool
}

func (d dir) close() {
	if d.fd >= 0 {
		unix.Close(d.fd)
	}
}

// dir opens the directory h and finds its place below root.
func (t tree) dir(h fanotify.Handle, root string) (dir, error) {
	if h == "" {
		return dir{fd: -1}, nil
	}
	fd, err := h.Open(t.root)
	if err == unix.ESTALE {
		return dir{fd: -1}, nil // removed, which has raised an event of its parent's
	}
	if err != nil {
		return dir{fd: -1}, fmt.Errorf("open a directory by its handle: %w", err)
	}
	path, exists, err := fanotify.Path(fd)
	if err != nil {
		unix.Close(fd)
		return dir{fd: -1}, err
	}
	if !exists {
		unix.Close(fd)
		return dir{fd: -1}, nil
	}
	d := dir{fd: fd}
	d.path, d.inTree = fanotify.Below(path, root)
	return d, nil
}

func (t tree) event(d dir, s fanotify.Subject, mask uint64, to *changes) error {
	if mask&unix.FAN_OPEN != 0 {
		if to.visited = to.visited || d.inTree; mask == unix.FAN_OPEN {
			return nil
		}
	}
	if d.inTree {
		to.overlaid = to.overlaid || mask&unix.FAN_CREATE != 0 && overlayWork(d.fd, s.Name)
		name := d.path
		if s.Name != "." {
			name = strings.TrimPrefix(d.path+"/"+s.Name, "/")
		}
		// A new directory can have the name and the inode number of one that was just removed: nothing that is known of that is true of it.
		to.name(name, mask&unix.FAN_ONDIR != 0 && mask&(unix.FAN_CREATE|unix.FAN_MOVED_TO) != 0)
		if mask&(unix.FAN_CREATE|unix.FAN_DELETE|unix.FAN_MOVED_FROM|unix.FAN_MOVED_TO) != 0 {
			to.name(d.path, false) // its times
		}
	}
	if s.File == "" || mask&unix.FAN_ONDIR != 0 {
		return nil
	}
	// If the event's name is the only one of the file, it says all. Else it could be any name.
	var named, st unix.Stat_t
	only := d.fd >= 0 && unix.Fstatat(d.fd, s.Name, &named, unix.AT_SYMLINK_NOFOLLOW) == nil && named.Nlink == 1
	if ino, ok := s.File.Inode(); only && ok && ino == named.Ino {
		return nil
	}
	fd, err := s.File.Open(t.root)
	if err == unix.ESTALE {
		return nil // its last name was removed
	}
	if err != nil {
		return fmt.Errorf("open a file by its handle: %w", err)
	}
	defer unix.Close(fd)
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if st.Nlink == 0 || only && named.Ino == st.Ino && named.Dev == st.Dev {
		return nil
	}
	if st.Dev != t.dev && t.overlay {
		return errLayers
	}
	to.inodes[inode{st.Dev, st.Ino}] = struct{}{}
	return nil
}

// closed returns the inodes of the files that were closed after writing. A process can have mapped and closed one after its mappings were
// looked at; on an overlay nothing tells of what it stores then, if the mapping is gone at the next look.
func (t tree) closed(raw map[string]uint64) (map[inode]struct{}, error) {
	all := make(map[inode]struct{})
	for info, mask := range raw {
		if mask&unix.FAN_CLOSE_WRITE == 0 {
			continue
		}
		s, err := fanotify.Parse([]byte(info))
		if err != nil {
			return nil, err
		}
		if s.File == "" {
			continue
		}
		fd, err := s.File.Open(t.root)
		if err == unix.ESTALE {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("open a file by its handle: %w", err)
		}
		var st unix.Stat_t
		err = unix.Fstat(fd, &st)
		unix.Close(fd)
		if err != nil {
			return nil, err
		}
		if st.Dev == t.dev {
			all[inode{st.Dev, st.Ino}] = struct{}{}
		}
	}
	return all, nil
}

// errLayers: such an overlay shows files with other device numbers than directories.
var errLayers = errors.New("the overlay's layers are on several file systems")
