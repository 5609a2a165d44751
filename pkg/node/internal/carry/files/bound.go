package files

import (
	"errors"
	"fmt"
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
}

type boundDir struct {
	Inode hostpath.Inode
	Files map[string]boundFile // by their paths in it
}

type boundFile struct {
	Inode   hostpath.Inode
	Type    uint32
	Size    int64
	Code    bool // it is mapped as executable
	Appends bool // it is only open for that, as a log is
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
	deleted := map[uint32]bool{} // the restore makes those
	if remaps, err := criuimg.Open(filepath.Join(images, "remap-fpath.img"), &remap.RemapFilePathEntry{}); err == nil {
		for _, r := range remaps.Entries {
			deleted[r.GetOrigId()] = true
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	bound, places, read := boundMounts(slices.Concat(tables...), g.Container.Spec.Binds), map[sighting]place{}, map[place]bool{}
	err = criuimg.Edit(filepath.Join(images, "files.img"), criuimg.RegularFile, &regfile.RegFileEntry{}, func(f *regfile.RegFileEntry) bool {
		m, ok := bound[uint32(f.GetMntId())]
		if kind := f.GetMode() & unix.S_IFMT; !ok || deleted[f.GetId()] || kind != unix.S_IFREG && kind != unix.S_IFDIR {
			return false
		}
		name := path.Join("/", f.GetName())
		at := place{m.shows.point, path.Join(m.shows.name, strings.TrimPrefix(name, m.point))}
		places[sighting{uint64(f.GetMntId()), name}] = at
		read[at] = read[at] || f.GetFlags()&(unix.O_ACCMODE|unix.O_APPEND) != unix.O_WRONLY|unix.O_APPEND
		f.Size, f.Mode = nil, nil
		return true
	})
	if u.Dirs = nil; err != nil || len(places) == 0 {
		return err
	}
	held, err := heldFiles(g, places)
	if err != nil {
		return err
	}
	u.Dirs = map[string]*boundDir{}
	for at := range read {
		if u.Dirs[at.point] == nil {
			u.Dirs[at.point] = &boundDir{Files: map[string]boundFile{}}
		}
		u.Dirs[at.point].Files[at.name] = boundFile{}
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
			f.Appends = !read[at]
			d.Files[name] = f
		}
		return nil
	})
}

// boundMount is a mount that shows a bind mount, or a part of one.
type boundMount struct {
	point string
	shows place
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
func heldFiles(g *carry.Guest, places map[sighting]place) (map[place]boundFile, error) {
	held, names := map[place]boundFile{}, map[string]bool{}
	for s := range places {
		names[s.name] = true
	}
	note := func(link, name string, code bool) error {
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
		f.Code = f.Code || code
		held[at] = f
		return err
	}
	if err := g.EachFile("/", func(f carry.File) error { return note(f.Path(), f.Link, false) }); err != nil {
		return nil, err
	}
	// Reading all mappings would lengthen the freeze of a guest that has only opened files there.
	unseen := false
	for _, at := range places {
		if _, ok := held[at]; !ok {
			unseen = true
		}
	}
	all, err := g.Processes()
	if err != nil || !unseen {
		return held, err
	}
	for p := range carry.While(g, all) {
		maps, err := proc.Maps(p.Host)
		if err != nil {
			return nil, err
		}
		for m := range maps {
			if err := note(p.Proc(m.Link()), m.Path, m.Permissions[2] == 'x'); err != nil {
				return nil, err
			}
		}
	}
	return held, nil
}

func describeBound(fd int) (f boundFile, err error) {
	var st unix.Stat_t
	if err = unix.Fstat(fd, &st); err == nil {
		f.Type, f.Size = st.Mode&unix.S_IFMT, st.Size
		f.Inode, err = hostpath.InodeOf(fd)
	}
	return f, err
}

func lookUpBound(g *carry.Guest, root int, name string) (f boundFile, err error) {
	look := func() error {
		fd, err := carry.OpenInRoot(root, name, unix.O_PATH|unix.O_NOFOLLOW)
		if err == nil {
			defer unix.Close(fd)
			f, err = describeBound(fd)
		}
		return err
	}
	if err = look(); errors.Is(err, unix.EACCES) { // a file server may deny the host's root what it allows the container's
		err = asGuestRoot(g, look)
	}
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
	return u.eachDir(g, func(b cluster.Bind, d *boundDir, root int, inode hostpath.Inode) error {
		for name, was := range d.Files {
			is, err := lookUpBound(g, root, name)
			how := "removed"
			if err == nil {
				how = was.changeTo(is, d.Inode.Is(inode))
			} else if !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTDIR) {
				return fmt.Errorf("a file in the bind mount %s: %w", b.MountPoint, err)
			}
			if how != "" {
				return fmt.Errorf("a process holds %q, which was %s after the freeze; put the original back at %q, or retry if the container still runs",
					path.Join(b.MountPoint, name), how, path.Join(b.Source, name))
			}
		}
		return nil
	})
}

// changeTo says why a process cannot go on with another file; or "". byInode: the inodes of the two can be compared.
func (was boundFile) changeTo(is boundFile, byInode bool) string {
	switch {
	case is.Type != was.Type, byInode && !was.Appends && !was.Inode.Is(is.Inode):
		return "replaced"
	case was.Code && is.Size != was.Size:
		return "rewritten"
	case !byInode && !was.Appends && was.Type == unix.S_IFREG && is.Size < was.Size:
		return "shortened or replaced"
	}
	return ""
}
