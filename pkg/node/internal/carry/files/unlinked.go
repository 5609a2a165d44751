package files

import (
	"cmp"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Unlinked is the unit for files that are open or mapped under a name that was removed.
//
// CRIU copies a file without any name into its images. For one that has another name, as a named semaphore has, it makes a
// temporary link, which never reaches the target: this unit edits the images to use the other name.
type Unlinked struct {
	// Links are CRIU's temporary links, which the last copy of files may have caught.
	Links []string

	names map[inode]string // other names, found before the freeze
}

type inode struct{ device, number uint64 }

// Name implements [carry.Unit].
func (*Unlinked) Name() string { return "unlinked" }

type unlinkedFile struct {
	holder     *carry.Process
	name       string
	stat       unix.Stat_t
	fs         unix.Statfs_t
	stale      bool   // its server has forgotten it
	bytes      uint64 // of data
	unwritable bool
}

// measure finds its data. ZFS counts only the blocks that compression has left, and those that it has written.
func (f *unlinkedFile) measure(procPath string) {
	const small = 1 << 20 // not worth the commit of the pool that a look at its holes may cost
	if f.bytes = uint64(f.stat.Blocks) * 512; f.fs.Type != fstree.ZFSMagic || f.stat.Nlink > 0 || f.stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return
	}
	if f.bytes = uint64(f.stat.Size); f.stat.Size <= small && !fstree.FullZFS(&f.fs) || leased(&f.stat) {
		return
	}
	fd, err := unix.Open(procPath, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	file := fstree.File{FD: fd}
	defer file.Close()
	if f.stat.Size > small {
		f.bytes = 0
		for _, x := range file.Extents(f.stat.Size) {
			f.bytes += uint64(x.Length)
		}
	}
	f.unwritable = file.Unwritable(f.stat.Size) // after the writeback that the look has caused
}

// size is how many bytes it adds to the images.
func (f unlinkedFile) size() uint64 {
	if f.stat.Nlink > 0 {
		return 0
	}
	return f.bytes
}

// leased tells whether a file may have a write lease, which opening it would break. Such a file is a blocker anyway.
func leased(st *unix.Stat_t) bool {
	file := fmt.Sprintf("%02x:%02x:%d", unix.Major(st.Dev), unix.Minor(st.Dev), st.Ino)
	all, err := hostLocks("LEASE")
	return err != nil || slices.ContainsFunc(all, func(l lock) bool { return l.Mode != "READ" && l.file == file })
}

func (f unlinkedFile) isDevice() bool {
	return f.stat.Mode&unix.S_IFMT == unix.S_IFCHR || f.stat.Mode&unix.S_IFMT == unix.S_IFBLK
}

// memoryObjects look like unlinked files, and travel as memory.
var memoryObjects = []string{"/memfd:", "/dev/zero", "/SYSV", "/[aio]", "/anon_hugepage"}

func unlinkedFiles(g *carry.Guest) (all []unlinkedFile, total uint64, err error) {
	seen := map[inode]bool{}
	add := func(p *carry.Process, link, procPath string) {
		name, deleted := strings.CutSuffix(link, " (deleted)")
		f := unlinkedFile{holder: p, name: name}
		if !deleted && !sillyRenamed(name) {
			return
		}
		if err := cmp.Or(unix.Stat(procPath, &f.stat), unix.Statfs(procPath, &f.fs)); err != nil {
			if f.stale = err == unix.ESTALE; f.stale {
				all = append(all, f)
			}
			return
		}
		memory := slices.ContainsFunc(memoryObjects, func(s string) bool { return strings.HasPrefix(name, s) })
		if memory && !f.isDevice() || f.fs.Type == unix.DEVPTS_SUPER_MAGIC {
			return
		}
		if id := (inode{f.stat.Dev, f.stat.Ino}); !seen[id] && f.fs.Type != unix.PROC_SUPER_MAGIC && (deleted || f.fs.Type == unix.NFS_SUPER_MAGIC) {
			f.measure(procPath)
			seen[id], all, total = true, append(all, f), total+f.size()
		}
	}
	processes, err := g.Processes()
	for p := range g.Unchecked(processes) {
		for f := range carry.While(g, p.Files) {
			add(p, f.Link, f.Path())
		}
		for _, dir := range []string{p.Proc("cwd"), p.Proc("root")} {
			link, _ := os.Readlink(dir) // empty if it has exited
			add(p, link, dir)
		}
		maps, _ := proc.Maps(p.Host) // none if it has exited
		for m := range maps {
			if strings.HasPrefix(m.Path, "/") {
				add(p, m.Path, p.Proc(m.Link()))
			}
		}
	}
	return all, total, err
}

// sillyRenamed tells whether a name is one that the NFS client gives to an open file instead of deleting it.
func sillyRenamed(name string) bool {
	digits, ok := strings.CutPrefix(path.Base(name), ".nfs")
	return ok && len(digits) == 24 && strings.Trim(digits, "0123456789abcdef") == ""
}

// UnlinkedBytes is how much the container's files without a name add to the images.
func UnlinkedBytes(g *carry.Guest) (uint64, error) {
	_, total, err := unlinkedFiles(g)
	return total, err
}

// Detect implements [carry.Detector].
func (u *Unlinked) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, total, err := unlinkedFiles(g)
	blocker := func(f unlinkedFile, why string) cluster.Blocker {
		reason := fmt.Sprintf("holds the deleted file %s, %s", fstree.Quote(f.name), why)
		return f.holder.Blocker("deleted-file", reason, "have it close the file, or "+carry.RestartRemedy)
	}
	block := func(f unlinkedFile, why string) { found = append(found, blocker(f, why)) }
	for _, f := range all {
		switch {
		case f.stale:
			block(f, "which its server no longer has")
		case f.fs.Type == unix.NFS_SUPER_MAGIC:
			block(f, "which NFS removes as soon as this host closes it")
		case f.unwritable:
			block(f, "whose changes its full ZFS dataset may not take, so CRIU would miss them")
		case f.size() > math.MaxUint32:
			block(f, "which is larger than CRIU's limit of 4 GiB")
		case f.stat.Nlink == 0 && f.isDevice() && !g.Container.Spec.Privileged:
			block(f, "a device node, which cannot be recreated in its user namespace")
		case f.stat.Nlink == 0:
			if why := whyNotRecreated(g, f, all); why != "" {
				block(f, why)
			}
		case f.fs.Type == unix.CEPH_SUPER_MAGIC:
			block(f, "which has another name, and CephFS cannot make the link that CRIU needs then")
		case f.stat.Mode&unix.S_IFMT != unix.S_IFREG:
		case !g.Supported(u):
			block(f, "which the target's agent is too old to reopen")
		case u.otherName(g, f.name, f.stat) == "":
			block(f, "whose remaining name is not in the same mount, or has too long a path")
		}
	}
	mounts, merr := deletedMounts(g)
	found, err = append(found, mounts...), cmp.Or(err, merr)
	// Both hosts keep the images in memory.
	if ram := g.Container.Spec.Resources.MemoryBytes; ram > 0 && total > max(ram, 256<<20) {
		largest := slices.MaxFunc(all, func(a, b unlinkedFile) int { return cmp.Compare(a.size(), b.size()) })
		found = append(found, g.Stable(blocker(largest, fmt.Sprintf("and all such files together exceed the container's %d MiB of RAM", ram>>20))))
	}
	return found, err
}

// otherName searches for a name of a file, outwards from one that it has lost. It returns "" if there is none.
func (u *Unlinked) otherName(g *carry.Guest, lost string, file unix.Stat_t) string {
	id := inode{file.Dev, file.Ino}
	if name := u.names[id]; name != "" && g.Locate(name, file) != nil {
		return name
	}
	if u.names == nil {
		u.names = map[inode]string{}
	}
	roots, _ := g.Roots() // whoever has the file has listed the processes
	for _, p := range roots {
		for dir, searched := path.Dir(lost), ""; dir != searched; dir, searched = path.Dir(dir), dir {
			top, err := p.Open(dir, unix.O_PATH|unix.O_DIRECTORY)
			if err != nil {
				continue
			}
			err = walk(top, dir, func(_ int, name string, st *unix.Stat_t) error {
				if st.Dev != file.Dev || name == searched {
					return unix.EXDEV
				}
				if st.Ino != file.Ino || isTemporaryLink(name) || sillyRenamed(name) {
					return nil
				}
				u.names[id] = name
				return fs.SkipAll
			})
			if unix.Close(top); err == fs.SkipAll {
				return u.names[id]
			}
		}
	}
	return ""
}

func isTemporaryLink(name string) bool { return strings.HasPrefix(path.Base(name), "link_remap.") }

// Restore implements [carry.Restorer].
func (u *Unlinked) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held || len(u.Links) == 0 {
		return nil
	}
	roots, err := g.Roots()
	for _, p := range roots {
		for _, link := range u.Links {
			if _, err := p.Lstat(link); err != nil || !isTemporaryLink(link) {
				continue
			}
			if err := p.At(link, func(dir int, base string) error { return unix.Unlinkat(dir, base, 0) }); err != nil && !absent(err) {
				return fmt.Errorf("remove %q: %w", link, err)
			}
		}
	}
	return err
}
