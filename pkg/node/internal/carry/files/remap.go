package files

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/regfile"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Dumped implements [carry.Editor].
func (u *Unlinked) Dumped(g *carry.Guest, images string) error {
	linked := func(r *remap.RemapFilePathEntry) bool { return r.GetRemapType() == remap.RemapType_LINKED }
	remaps, err := criuimg.Open(filepath.Join(images, "remap-fpath.img"), &remap.RemapFilePathEntry{})
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || !slices.ContainsFunc(remaps.Entries, linked) {
		return err
	}
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	byID := map[uint32]*regfile.RegFileEntry{}
	for _, f := range files.Entries {
		if f.Reg != nil {
			byID[f.GetId()] = f.Reg
		}
	}
	for _, r := range remaps.Entries {
		if !linked(r) {
			continue
		}
		file, link := byID[r.GetOrigId()], byID[r.GetRemapId()].GetName()
		name := u.resolve(g, link)
		if file == nil || name == "" {
			return fmt.Errorf("the deleted file %q has no other name in its mount", file.GetName())
		}
		file.Name, u.Links = &name, append(u.Links, link)
	}
	remaps.Entries = slices.DeleteFunc(remaps.Entries, linked)
	return errors.Join(files.Save(), remaps.Save())
}

// RemoveTemporaryLinks removes those that a killed CRIU has left, and that would make the next dump fail. Each is in the directory of the
// lost name, or the nearest above it that exists.
func RemoveTemporaryLinks(g *carry.Guest) error {
	all, _, err := unlinkedFiles(g)
	linked, searched := map[inode]bool{}, map[inode]bool{}
	all = slices.DeleteFunc(all, func(f unlinkedFile) bool { return f.stat.Nlink == 0 })
	for _, f := range all {
		linked[inode{f.stat.Dev, f.stat.Ino}] = true
	}
	for f := range carry.While(g, all) {
		holder := rootOf(g, f.holder)
		dir, failed := -1, error(unix.ENOENT)
		for name := f.name; absent(failed) && name != path.Dir(name); name = path.Dir(name) {
			dir, failed = holder.Open(path.Dir(name), unix.O_RDONLY|unix.O_DIRECTORY)
		}
		if failed != nil {
			continue // CRIU has not got there either
		}
		var st unix.Stat_t
		if unix.Fstat(dir, &st) == nil && !searched[inode{st.Dev, st.Ino}] {
			searched[inode{st.Dev, st.Ino}] = true
			err = errors.Join(err, removeLinks(g, dir, linked))
		}
		unix.Close(dir)
	}
	return errors.Join(err, g.Err())
}

// rootOf returns a process of the same mount namespace that is not in a chroot, if there is one.
func rootOf(g *carry.Guest, p *carry.Process) *carry.Process {
	if root, _ := os.Readlink(p.Proc("root")); root == "/" {
		return p
	}
	roots, _ := g.Roots() // p is from the same list
	own, _ := os.Readlink(p.Proc("ns/mnt"))
	for _, root := range roots {
		if ns, _ := os.Readlink(root.Proc("ns/mnt")); ns == own {
			return root
		}
	}
	return p
}

// removeLinks removes a directory's temporary links to some files, but never a last name.
func removeLinks(g *carry.Guest, dir int, to map[inode]bool) (failed error) {
	var buf [8192]byte
	for g.Err() == nil {
		n, err := unix.Getdents(dir, buf[:])
		if n <= 0 {
			return errors.Join(failed, err)
		}
		_, _, names := unix.ParseDirent(buf[:n], -1, nil)
		for _, name := range names {
			var st unix.Stat_t
			if isTemporaryLink(name) && unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil && to[inode{st.Dev, st.Ino}] && st.Nlink > 1 {
				failed = errors.Join(failed, unix.Unlinkat(dir, name, 0))
			}
		}
	}
	return failed
}

// resolve returns a lasting name of the file that a temporary link leads to.
func (u *Unlinked) resolve(g *carry.Guest, link string) string {
	roots, _ := g.Roots() // the freeze has listed the processes
	for _, p := range roots {
		if st, err := p.Lstat(link); err == nil {
			return u.otherName(g, link, st)
		}
	}
	return ""
}
