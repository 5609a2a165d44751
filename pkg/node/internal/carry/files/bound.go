package files

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/regfile"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Bound is the unit for the files and directories in bind mounts that processes hold. CRIU knows a file by its size and mode, which others
// may change there at any time. This unit takes those out of the images, and compares inodes instead.
type Bound struct {
	Dirs map[string]*boundDir // by mount point
	// Saved: the images are kept for a later restore.
	Saved bool
	// Snapshot: the container runs on after that. What it writes there meanwhile is not rolled back with its memory.
	Snapshot bool

	mapped *MappedLocks
}

// NewBound takes the unit that knows the locks without a descriptor.
func NewBound(mapped *MappedLocks) *Bound { return &Bound{mapped: mapped} }

type boundDir struct {
	Inode hostpath.Inode
	Files map[string]boundFile // by their paths in it
	// Sockets are the paths to which saved processes have bound sockets.
	Sockets []string
}

type boundFile struct {
	Inode    hostpath.Inode
	Type     uint32
	Size     int64
	Modified unix.Timespec
	Code     bool // it is mapped as executable
	ByName   bool // another may take its place: it is only open for appending, as a log is, or see [neededPlaces]
	Owned    bool // in saved memory: it is locked. In a snapshot also: it is open or mapped for writing other than appending
}

// Name implements [carry.Unit].
func (*Bound) Name() string { return "bound-files" }

// place is a path in a bind mount.
type place struct{ point, name string }

// sighting is a file as the images and /proc name it.
type sighting struct {
	mount uint64
	name  string
}

// Dumped implements [carry.Editor].
func (u *Bound) Dumped(g *carry.Guest, images string) error {
	if !g.Supported(u) {
		return nil
	}
	tables, err := mounts.ReadTables(images)
	if err != nil {
		return err
	}
	deleted, err := deletedFiles(images)
	if err != nil {
		return err
	}
	all := slices.Concat(tables...)
	bound, places := boundMounts(all, g.Container.Spec.Binds), map[sighting]place{}
	var needed, sockets []place
	if u.Saved {
		if needed, sockets, err = neededPlaces(images, all, bound); err != nil {
			return err
		}
	}
	if !u.Snapshot { // a failed resume harms nothing
		needed = nil
	}
	read, written := map[place]bool{}, map[place]bool{}
	err = criuimg.Edit(filepath.Join(images, "files.img"), criuimg.RegularFile, &regfile.RegFileEntry{}, func(f *regfile.RegFileEntry) bool {
		m, ok := bound[uint32(f.GetMntId())]
		switch kind := f.GetMode() & unix.S_IFMT; {
		case !ok, deleted[f.GetId()]:
			return false
		case kind == unix.S_IFIFO && u.Snapshot: // it is among the needed, whose types are compared
			f.Mode = nil
			return true
		case kind != unix.S_IFREG && kind != unix.S_IFDIR:
			return false
		}
		name := path.Join("/", f.GetName())
		at := m.place(name)
		places[sighting{uint64(f.GetMntId()), name}] = at
		if !onlyAppends(f) {
			read[at], written[at] = true, written[at] || f.GetFlags()&unix.O_ACCMODE != unix.O_RDONLY
		}
		f.Size, f.Mode = nil, nil
		return true
	})
	if u.Dirs = nil; err != nil || len(places)+len(needed)+len(sockets) == 0 {
		return err
	}
	held, err := u.heldFiles(g, places)
	if err != nil {
		return err
	}
	u.Dirs = map[string]*boundDir{}
	for _, at := range slices.AppendSeq(slices.Concat(needed, sockets), maps.Values(places)) {
		if u.Dirs[at.point] == nil {
			u.Dirs[at.point] = &boundDir{Files: map[string]boundFile{}}
		}
	}
	for _, at := range places {
		u.Dirs[at.point].Files[at.name] = boundFile{}
	}
	for _, at := range sockets {
		u.Dirs[at.point].Sockets = append(u.Dirs[at.point].Sockets, at.name)
	}
	return u.eachDir(g, func(b cluster.Bind, d *boundDir, root int, inode hostpath.Inode) (err error) {
		d.Inode = inode
		for name := range d.Files {
			at := place{b.MountPoint, name}
			f, ok := held[at]
			if !ok { // such as a working directory, or a descriptor in flight
				if f, err = lookUpBound(g, root, name); err != nil {
					return fmt.Errorf("a file in the bind mount %s: %w", b.MountPoint, err)
				}
			}
			f.Owned = f.Owned || u.Snapshot && written[at]
			f.ByName = !read[at] && !f.Owned
			d.Files[name] = f
		}
		for at := range carry.While(g, needed) {
			if _, known := d.Files[at.name]; known || at.point != b.MountPoint {
				continue
			}
			if f, err := lookUpBound(g, root, at.name); err == nil { // else the restore does without it, as for what was deleted
				d.Files[at.name] = boundFile{Type: f.Type, ByName: true}
			}
		}
		return nil
	})
}

func onlyAppends(f *regfile.RegFileEntry) bool {
	return f.GetFlags()&(unix.O_ACCMODE|unix.O_APPEND) == unix.O_WRONLY|unix.O_APPEND
}

// deletedFiles has the IDs of the files that the restore makes.
func deletedFiles(images string) (map[uint32]bool, error) {
	remaps, err := optionalImage(filepath.Join(images, "remap-fpath.img"), &remap.RemapFilePathEntry{})
	deleted := map[uint32]bool{}
	for _, r := range remaps {
		deleted[r.GetOrigId()] = true
	}
	return deleted, err
}

// boundMount is a mount that shows a bind mount, or a part of one.
type boundMount struct {
	point string
	shows place
}

// place is where a path below the mount's point leads.
func (m boundMount) place(name string) place {
	return place{m.shows.point, path.Join(m.shows.name, strings.TrimPrefix(name, m.point))}
}

// boundMounts finds them by their IDs. A mount belongs to the nearest of the host's directories above it: that may also be a volume.
func boundMounts(all mounts.Table, binds []cluster.Bind) map[uint32]boundMount {
	given := slices.DeleteFunc(slices.Clone(all), func(m mounts.Mount) bool { return m.Key == "" && m.Point != "/" })
	found := map[uint32]boundMount{}
	for _, m := range all {
		var nearest *mounts.Mount
		for i, o := range given {
			if o.Device == m.Device && carry.Within(m.Root, o.Root) && (nearest == nil || len(o.Root) > len(nearest.Root) || o.Root == nearest.Root && nearest.Key == "") {
				nearest = &given[i]
			}
		}
		if nearest != nil && slices.ContainsFunc(binds, func(b cluster.Bind) bool { return b.MountPoint == nearest.Point }) {
			found[m.ID] = boundMount{m.Point, place{nearest.Point, path.Join("/", strings.TrimPrefix(m.Root, nearest.Root))}}
		}
	}
	return found
}

// heldFiles describes files through the descriptors and mappings that have them: by now their names may lead to others.
func (u *Bound) heldFiles(g *carry.Guest, places map[sighting]place) (map[place]boundFile, error) {
	held, names := map[place]boundFile{}, map[string]bool{}
	for s := range places {
		names[s.name] = true
	}
	note := func(link, name string, add func(f *boundFile, at place) error) error {
		if !names[name] {
			return nil
		}
		fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		var st unix.Statx_t
		if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &st); err != nil {
			return err
		}
		at, ok := places[sighting{st.Mnt_id, name}]
		if !ok {
			return nil
		}
		f, known := held[at]
		if !known {
			f, err = describeBound(fd)
		}
		if err == nil {
			err = add(&f, at)
		}
		held[at] = f
		return err
	}
	err := g.EachFile("/", func(open carry.File) error {
		return note(open.Path(), open.Link, func(f *boundFile, _ place) error {
			f.Owned = f.Owned || u.Saved && open.HasLock()
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	// Reading all mappings would lengthen the move of a guest that has only opened files there. One that is also mapped may then be
	// rewritten unnoticed, with the same harm as just before the move.
	unseen := false
	for _, at := range places {
		if _, ok := held[at]; !ok {
			unseen = true
		}
	}
	all, err := g.Processes()
	if err != nil || !unseen && !u.Saved || len(places) == 0 {
		return held, err
	}
	flushed := map[place]bool{}
	for p := range carry.While(g, all) {
		mappings, err := proc.Maps(p.Host)
		if err != nil {
			return nil, err
		}
		for m := range mappings {
			link := p.Proc(m.Link())
			err := note(link, m.Path, func(f *boundFile, at place) error {
				f.Code = f.Code || m.Permissions[2] == 'x'
				f.Owned = f.Owned || u.Saved && u.mapped.AnyMapping(func(pid int, start, _ uint64) bool { return pid == p.PID && start == uint64(m.Start) })
				if !u.Snapshot || !m.Shared() || m.Permissions[1] != 'w' || flushed[at] {
					return nil
				}
				f.Owned, flushed[at] = true, true
				if err := flushMapped(g, link, *f); err != nil {
					return fmt.Errorf("a process maps %q for writing, and its changes after the snapshot would not show: %w; take the snapshot without --memory", m.Path, err)
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return held, nil
}

// flushMapped has the next write through a mapping set the file's modification time. A write to a dirty page does not.
func flushMapped(g *carry.Guest, link string, f boundFile) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(link, &fs); err != nil || f.Inode == "" || fs.Type == unix.TMPFS_MAGIC {
		return cmp.Or(err, errors.New("its file system is not known to record them"))
	}
	return alsoAsGuest(g, func() error {
		fd, err := unix.Open(link, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.Fdatasync(fd)
	})
}

// alsoAsGuest repeats what is denied: a file server may deny the host's root what it allows the container's.
func alsoAsGuest(g *carry.Guest, f func() error) error {
	if err := f(); !errors.Is(err, unix.EACCES) {
		return err
	}
	return asGuestRoot(g, f)
}

func describeBound(fd int) (f boundFile, err error) {
	var st unix.Stat_t
	if err = unix.Fstat(fd, &st); err == nil {
		f.Type, f.Size, f.Modified = st.Mode&unix.S_IFMT, st.Size, st.Mtim
		f.Inode, err = hostpath.InodeOf(fd)
	}
	return f, err
}

func lookUpBound(g *carry.Guest, root int, name string) (f boundFile, err error) {
	err = alsoAsGuest(g, func() error {
		fd, err := carry.OpenInRoot(root, name, unix.O_PATH|unix.O_NOFOLLOW)
		if err == nil {
			defer unix.Close(fd)
			f, err = describeBound(fd)
		}
		return err
	})
	return f, err
}

// eachDir opens the host's directories as the container gets them: without the mounts below.
func (u *Bound) eachDir(g *carry.Guest, visit func(b cluster.Bind, d *boundDir, root int, inode hostpath.Inode) error) error {
	for _, b := range g.Container.Spec.Binds {
		d := u.Dirs[b.MountPoint]
		if d == nil {
			continue
		}
		dir, err := hostpath.Open(b.Source)
		if err != nil {
			return err
		}
		root, err := unix.OpenTree(int(dir.Fd()), "", unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		if dir.Close(); err != nil {
			return &os.PathError{Op: "open_tree", Path: b.Source, Err: err}
		}
		g.Defer(func() { unix.Close(root) }) // an unmount takes milliseconds
		inode, err := hostpath.InodeOf(root)
		if err == nil {
			err = visit(b, d, root, inode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Restore implements [carry.Restorer]. It looks before the files are opened, to say what is wrong, and afterwards, to be sure.
func (u *Bound) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Mounted && stage != carry.Held {
		return nil
	}
	if err := u.Compare(g); err != nil || stage != carry.Mounted {
		return err
	}
	return u.checkSockets(g)
}

// Compare tells why the processes cannot go on with the files as they are now. The container may run.
func (u *Bound) Compare(g *carry.Guest) error {
	return u.eachDir(g, func(b cluster.Bind, d *boundDir, root int, inode hostpath.Inode) error {
		for name, was := range d.Files {
			is, err := lookUpBound(g, root, name)
			how := "removed"
			if err == nil {
				how = was.changeTo(is, d.Inode, inode, u.Saved)
			} else if !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTDIR) {
				return fmt.Errorf("a file in the bind mount %s: %w", b.MountPoint, err)
			}
			switch file := path.Join(b.MountPoint, name); {
			case how != "":
				return fmt.Errorf("a process holds %q, which was %s after the freeze; put the original back at %q with its modification time, "+
					"or retry if the container still runs", file, how, path.Join(b.Source, name))
			case !was.Owned || was.looksLike(is):
			case u.Snapshot:
				return changedSinceSnapshot(file)
			default:
				return fmt.Errorf("a process has locked %q, which has changed since the suspension: a suspended container holds no locks, "+
					"and the process would damage the file", file)
			}
		}
		return nil
	})
}

func changedSinceSnapshot(file string) error {
	return fmt.Errorf("a process has locked or writes to %q, which has changed since the snapshot: a bind mount is not rolled back, and the process would damage it", file)
}

// changeTo says why a process cannot go on with another file; or "". then and now are the inodes of the bind mount's directory.
func (was boundFile) changeTo(is boundFile, then, now hostpath.Inode, saved bool) string {
	same, content := then.Is(now), !was.ByName && was.Type == unix.S_IFREG
	switch {
	case is.Type != was.Type, same && !was.ByName && !was.Inode.Is(is.Inode):
		return "replaced"
	case was.Code && (is.Size != was.Size || saved && !was.looksLike(is)):
		return "rewritten"
	case same || !content:
	case then != "" && now != "" && !was.looksLike(is): // another directory must be a true copy
		return "changed or replaced"
	case is.Size < was.Size:
		return "shortened or replaced"
	}
	return ""
}

func (was boundFile) looksLike(is boundFile) bool {
	return is.Size == was.Size && is.Modified == was.Modified
}
