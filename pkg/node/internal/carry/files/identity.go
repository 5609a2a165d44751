package files

import (
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// opened is a descriptor of a regular file or a directory that has a name.
type opened struct {
	carry.File
	st   unix.Statx_t
	kept carry.Kept
	// onVolume: it is on a volume or a bind mount, and not in a tmpfs or a file system of the kernel.
	onVolume bool
}

func (o opened) isDir() bool { return o.st.Mode&unix.S_IFMT == unix.S_IFDIR }

// reopen opens the same regular file for reading. By now the descriptor may be another one, which must not be opened.
func (o opened) reopen() (int, error) {
	var path int
	err := o.Look(func(l procfd.Link) (err error) {
		path, err = unix.Open(l.Name, unix.O_PATH|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return -1, err
	}
	defer unix.Close(path)
	if st := new(unix.Statx_t); quickStat(carry.OwnPath(path), st) != nil || st.Ino != o.st.Ino || deviceOf(st) != deviceOf(&o.st) || st.Mode != o.st.Mode {
		return -1, unix.EBADF
	}
	return unix.Open(carry.OwnPath(path), unix.O_RDONLY|unix.O_NOATIME|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
}

func deviceOf(st *unix.Statx_t) uint64 { return unix.Mkdev(st.Dev_major, st.Dev_minor) }

// quickStat asks no file server.
func quickStat(path string, st *unix.Statx_t) error {
	return unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS, st)
}

// changing is a snapshot of the open files that lose some of their identity in the move. Offsets in /proc are pids and descriptors, which stay.
func changing(g *carry.Guest) ([]opened, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() (all []opened, err error) {
		err = g.EachFile("/", func(f carry.File) error {
			if f.Link == "/dev/null" || f.Link == "/proc" || strings.HasPrefix(f.Link, "/proc/") {
				return nil
			}
			st, err := f.Stat()
			if err != nil {
				return err
			}
			o := opened{File: f, st: st}
			if o.st.Nlink == 0 || !o.isDir() && o.st.Mode&unix.S_IFMT != unix.S_IFREG {
				return nil
			}
			if o.kept, o.onVolume = keptOf(g, f.Link, deviceOf(&o.st)); o.kept != (carry.Kept{Inodes: true, Device: true, Order: true}) {
				all = append(all, o)
			}
			return nil
		})
		return all, err
	})
}

// keptOf finds the volume of a file by its device. Directories of one host share that, so among those the longest mount point above the
// path counts; if there is none, the guest has mounted it elsewhere, and only what all of them keep.
func keptOf(g *carry.Guest, path string, device uint64) (kept carry.Kept, found bool) {
	type key struct{}
	mounts, _ := carry.Keep(g, key{}, func() (map[uint64][]string, error) {
		byDevice := map[uint64][]string{}
		for at := range g.Kept {
			if st := new(unix.Statx_t); quickStat(g.Proc("root")+at+"/.", st) == nil {
				byDevice[deviceOf(st)] = append(byDevice[deviceOf(st)], at)
			}
		}
		return byDevice, nil
	})
	above := ""
	for i, at := range mounts[device] {
		k := g.Kept[at]
		if i > 0 {
			k = carry.Kept{Inodes: k.Inodes && kept.Inodes, Device: k.Device && kept.Device, Order: k.Order && kept.Order}
		}
		if kept = k; len(at) > len(above) && (at == "/" || strings.HasPrefix(path+"/", at+"/")) {
			above = at
		}
	}
	if above != "" {
		return g.Kept[above], true
	}
	return kept, len(mounts[device]) > 0
}
