package files

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fsnotify"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

const inotifySetNextWD = 0x40044900 // INOTIFY_IOC_SETNEXTWD

// LinkWatches is the unit for inotify watches on symbolic links in the root file system, such as systemd's on /etc/localtime. CRIU follows the link, finds
// no path for the watch, and falls back to a file handle, which means nothing on another host.
type LinkWatches struct{ Watches []LinkWatch }

// LinkWatch is one watch.
type LinkWatch struct {
	Instance       carry.Ref
	WD, Next, Mask uint32 // Next is the instance's next free watch descriptor
	Path           string // as init sees it

	id watchID
}

// Name implements [carry.Unit].
func (*LinkWatches) Name() string { return "link-watches" }

// Save implements [carry.Saver].
func (u *LinkWatches) Save(g *carry.Guest) error {
	root, err := unix.Open(g.Proc("root"), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	u.Watches = nil
	err = g.EachFile(inotifyLink, func(f carry.File) error {
		watches, err := readWatches(f.Info)
		var next uint32
		for _, w := range watches {
			next = max(next, w.wd+1)
		}
		for _, w := range watches {
			if path := linkPath(g, root, w); path != "" {
				u.Watches = append(u.Watches, LinkWatch{f.Ref(), w.wd, next, w.mask, path, w.watchID})
			}
		}
		return err
	})
	if len(u.Watches) > 0 {
		g.Require(u, "an inotify watch on a symbolic link")
	}
	return err
}

// linkPath is empty unless w watches a symbolic link on the file system of root.
func linkPath(g *carry.Guest, root int, w watch) string {
	// Another file system would take the handle for one of its own.
	init, err := g.Process(1)
	if err != nil {
		return ""
	}
	mounts, _ := g.Mounts(init)
	if !slices.ContainsFunc(mounts, func(m *mountinfo.Info) bool { return m.Mountpoint == "/" && uint32(m.Major<<20|m.Minor) == w.dev }) {
		return ""
	}
	fd, err := unix.OpenByHandleAt(root, w.handle, unix.O_PATH|unix.O_CLOEXEC)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFLNK || st.Ino != w.ino {
		return ""
	}
	path, _ := os.Readlink(carry.OwnPath(fd))
	if p := g.Locate(path, st); p == nil || p.PID != 1 {
		return ""
	}
	return path
}

// Dumped implements [carry.Editor]: it takes the watches out of CRIU's hands.
func (u *LinkWatches) Dumped(_ *carry.Guest, images string) error {
	if len(u.Watches) == 0 {
		return nil
	}
	ours := map[watchID]bool{}
	for _, w := range u.Watches {
		ours[w.id] = true
	}
	return criuimg.Edit(filepath.Join(images, "files.img"), criuimg.Inotify, &fsnotify.InotifyFileEntry{}, func(e *fsnotify.InotifyFileEntry) bool {
		e.Wd = slices.DeleteFunc(e.Wd, func(w *fsnotify.InotifyWdEntry) bool { return ours[watchID{w.GetWd(), w.GetSDev(), w.GetIIno()}] })
		return true
	})
}

// Restore implements [carry.Restorer].
func (u *LinkWatches) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held || len(u.Watches) == 0 {
		return nil
	}
	init, err := g.Process(1)
	if err != nil {
		return err
	}
	for _, w := range u.Watches {
		if err := g.With(w.Instance, func(fd int) error { return w.add(init, fd) }); err != nil {
			return fmt.Errorf("watch %s: %w", w.Path, err)
		}
	}
	return nil
}

// add may be repeated, for an instance that several processes share.
func (w LinkWatch) add(init *carry.Process, instance int) error {
	link, err := init.Open(w.Path, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	defer unix.Close(link)
	if err := AddWatch(instance, link, int(w.WD), w.Mask&(unix.IN_ALL_EVENTS|unix.IN_ONESHOT)); err != nil {
		return err
	}
	return unix.IoctlSetInt(instance, inotifySetNextWD, int(w.Next))
}

// AddWatch has an inotify instance watch an open file, under a given watch descriptor.
func AddWatch(instance, file, wd int, mask uint32) error {
	if err := unix.IoctlSetInt(instance, inotifySetNextWD, wd); err != nil {
		return err
	}
	got, err := unix.InotifyAddWatch(instance, carry.OwnPath(file), mask)
	if err == nil && got != wd {
		err = fmt.Errorf("got watch descriptor %d instead of %d", got, wd)
	}
	return err
}
