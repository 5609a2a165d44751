package files

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Inodes is the unit that refuses workloads which are known to break when their files get new inode numbers.
type Inodes struct{}

// Name implements [carry.Unit].
func (*Inodes) Name() string { return "inodes" }

// Detect finds SQLite databases that are open for writing. SQLite takes a new number for a replaced file, and stops writing.
func (*Inodes) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	var root unix.Stat_t
	if err := unix.Stat(g.Proc("root"), &root); err != nil || g.Container.Spec.AllowInodeChange {
		return nil, err
	}
	err = g.EachFile("/", func(f carry.File) error {
		return f.With(func(fd int) error {
			var st unix.Stat_t
			if err := unix.Fstat(fd, &st); err != nil || g.StableInodes && st.Dev == root.Dev || !isDatabase(fd, st) {
				return err
			}
			found = append(found, f.Process.Blocker("inode",
				fmt.Sprintf("has the SQLite database %q open, which becomes read-only when its inode number changes", f.Link),
				"use `--layout image` or shared storage, "+carry.RestartRemedy+", or accept that with `set --allow-inode-change yes`"))
			return nil
		})
	})
	return found, err
}

func isDatabase(fd int, st unix.Stat_t) bool {
	const magic, smallestPage = "SQLite format 3\x00", 512
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Nlink == 0 || st.Blocks == 0 || st.Size%smallestPage != 0 { // files of /proc and /sys have no blocks
		return false
	}
	if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0); err != nil || flags&unix.O_ACCMODE != unix.O_RDWR {
		return false
	}
	var head [len(magic)]byte
	_, _ = unix.Pread(fd, head[:], 0)
	return string(head[:]) == magic
}

// Save implements [carry.Saver].
func (u *Inodes) Save(g *carry.Guest) error { return carry.Refuse(u.Detect(g)) }
