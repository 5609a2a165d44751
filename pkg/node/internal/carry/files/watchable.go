package files

import (
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Detect finds the watches that cannot be added again. CRIU needs the file's handle, and a path that leads to it.
func (*Inotify) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	f := finder{guest: g, mounts: map[uint32][]openMount{}}
	defer f.close()
	err = g.EachFile(inotifyLink, func(instance carry.File) error {
		watches, err := readWatches(instance.Info)
		for _, w := range watches {
			remedy, why := "end it, or "+carry.RestartRemedy, f.whyNot(w)
			if why == "" && w.mask&unix.IN_ONESHOT != 0 && !g.CRIUHas("inotify-flags") {
				remedy, why = carry.NeedsCRIU, "with IN_ONESHOT"
			}
			if why != "" {
				found = append(found, instance.Process.Blocker("inotify", fmt.Sprintf("has an inotify watch (number %d) %s", w.wd, why), remedy))
			}
		}
		return err
	})
	return found, err
}

// finder looks for watched files.
type finder struct {
	guest  *carry.Guest
	mounts map[uint32][]openMount // by device
}

type openMount struct {
	*mountinfo.Info
	root *carry.Process
	fd   int
}

func (f *finder) close() {
	for _, all := range f.mounts {
		for _, m := range all {
			unix.Close(m.fd)
		}
	}
}

// mountsOf opens the mounted directories of a file system that are not hidden.
func (f *finder) mountsOf(device uint32) []openMount {
	all, known := f.mounts[device]
	if known {
		return all
	}
	roots, _ := f.guest.Roots() // whoever has the watch has listed the processes
	for _, p := range roots {
		mounts, _ := f.guest.Mounts(p)
		for _, m := range mounts {
			if uint32(m.Major<<20|m.Minor) != device {
				continue
			}
			fd, err := p.Open(m.Mountpoint, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NONBLOCK)
			if err != nil {
				continue
			}
			var st unix.Statx_t
			if unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st) != nil || st.Mnt_id != uint64(m.ID) {
				unix.Close(fd)
				continue
			}
			all = append(all, openMount{m, p, fd})
		}
	}
	f.mounts[device] = all
	return all
}

func (f *finder) whyNot(w watch) string {
	mounts := f.mountsOf(w.dev)
	if len(mounts) == 0 {
		return "on a file system that is hidden or not mounted"
	}
	var lost unix.Stat_t
	for _, m := range mounts {
		name, st, err := byHandle(m, w)
		if err != nil {
			continue
		}
		lost = st
		if now, err := m.root.Lstat(name); err == nil && now.Dev == st.Dev && now.Ino == st.Ino {
			if st.Mode&unix.S_IFMT == unix.S_IFLNK && mounts[0].Mountpoint != "/" {
				return fmt.Sprintf("on the symbolic link %q, which is not in the root file system", name)
			}
			return ""
		}
	}
	switch m := mounts[0]; {
	case lost.Ino == 0:
		return "on a file that cannot be found again, in a file system of type " + m.FSType
	case lost.Nlink == 0 && m.FSType != "tmpfs" && f.isOpen(lost):
		return ""
	case lost.Nlink == 0:
		return "on a deleted file"
	// A watch does not keep the name of a file in the kernel's cache. Finding it brings that back.
	case lost.Mode&unix.S_IFMT != unix.S_IFDIR && new(Unlinked).otherName(f.guest, path.Join(m.Mountpoint, "lost"), lost) != "":
		return ""
	}
	return "on a file that a mount hides"
}

func byHandle(m openMount, w watch) (name string, st unix.Stat_t, err error) {
	if w.handle.Size() == 0 {
		return "", st, unix.EOPNOTSUPP
	}
	fd, err := unix.OpenByHandleAt(m.fd, w.handle, unix.O_PATH|unix.O_CLOEXEC)
	if err != nil {
		return "", st, err
	}
	defer unix.Close(fd)
	if name, err = os.Readlink(carry.OwnPath(fd)); err == nil {
		err = unix.Fstat(fd, &st)
	}
	return name, st, err
}

// isOpen tells whether CRIU makes a deleted file again under a name, at which it can be watched.
func (f *finder) isOpen(file unix.Stat_t) bool {
	all, _, _ := unlinkedFiles(f.guest) // whoever has the watch has listed the processes
	return slices.ContainsFunc(all, func(u unlinkedFile) bool {
		return u.stat.Dev == file.Dev && u.stat.Ino == file.Ino && path.Base(u.name) != fmt.Sprint("#", file.Ino) // as with O_TMPFILE
	})
}
