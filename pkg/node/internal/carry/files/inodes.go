package files

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Inodes is the unit that waits for, and then refuses, programs which are known to break when their files get new inode or device numbers.
// It warns of all others that write.
type Inodes struct{}

// Name implements [carry.Unit].
func (*Inodes) Name() string { return "inodes" }

// walkers remember the directories above the one that they are in by device and inode number, or files with several names. Most use fts(3).
var walkers = []string{"find", "du", "rm", "chmod", "chown", "chgrp", "chcon", "grep", "tar"}

// Busy implements [carry.Waiter].
func (*Inodes) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	if g.Container.Spec.AllowInodeChange {
		return nil, nil
	}
	all, err := changing(g)
	for _, f := range all {
		if f.kept.Inodes && f.kept.Device {
			continue
		}
		change, remedy := renumbering(!f.kept.Inodes)
		remedy += ", " + acceptRemedy
		var b cluster.Blocker
		switch name := proc.Field(f.Process.Status, "Name"); {
		case !f.kept.Inodes && isDatabase(g, f):
			b = f.Process.Blocker(cluster.BlockerInode, fmt.Sprintf("has the SQLite database %q open, which becomes read-only when its inode number changes", f.Link), remedy)
		case strings.HasPrefix(name, "smbd") && !isSambasOwn(f):
			b = f.Process.Blocker(cluster.BlockerInode, fmt.Sprintf("has %q open for a client, and Samba loses its locks and share modes when the volume's %s", f.Link, change),
				"have the client close it, "+remedy)
		case isMailIndex(f):
			b = f.Process.Blocker(cluster.BlockerInode, fmt.Sprintf("has the index %q open, which Dovecot takes for corrupt when the volume's %s", f.Link, change), remedy)
		case f.isDir() && slices.Contains(walkers, name) && closesOnExec(f): // else it has inherited the descriptor
			b = f.Process.Blocker(BlockerDirectory, "is walking a directory tree, and loses its position when the volume's "+change, "try again when it has ended, "+remedy)
		default:
			continue
		}
		if !slices.Contains(found, b) {
			found = append(found, b)
		}
	}
	return found, err
}

// renumbering says which numbers change, and what would keep them.
func renumbering(inodes bool) (change, remedy string) {
	if inodes {
		return "inode numbers change", "use `--layout image`"
	}
	return "device number changes", "use an image whose loop device is free on both hosts"
}

const acceptRemedy = carry.RestartRemedy + ", or accept that with `set --allow-inode-change yes`"

// flagsOf returns the flags of a descriptor; 0 if it was closed meanwhile.
func flagsOf(f opened) int {
	state, _ := f.State()
	return state.Flags
}

func closesOnExec(f opened) bool {
	info, _ := f.Info() // it was closed
	flags, _ := strconv.ParseInt(proc.Field(info, "flags"), 8, 64)
	return flags&unix.O_CLOEXEC != 0
}

// isDatabase finds SQLite databases that are open for writing. SQLite takes a new inode number for a replaced file, and stops writing.
func isDatabase(g *carry.Guest, f opened) bool {
	const magic, smallestPage = "SQLite format 3\x00", 512
	if f.isDir() || f.st.Blocks == 0 || f.st.Size%smallestPage != 0 { // files of /sys have no blocks
		return false
	}
	if flagsOf(f)&unix.O_ACCMODE != unix.O_RDWR {
		return false
	}
	var head [len(magic)]byte
	read := func(fd int) error { _, err := unix.Pread(fd, head[:], 0); return err }
	// A duplicate would keep its locks beyond a close. To open it would break a lease, and leave an event that a frozen watcher cannot read.
	if !g.Running() || isLeased(f.File) {
		_ = f.With(read) // it may be closed by now
	} else if fd, err := f.reopen(); err == nil {
		_ = read(fd)
		unix.Close(fd)
	}
	return string(head[:]) == magic
}

// isMailIndex finds the transaction logs of Dovecot's indexes. With other numbers the file of that name counts as a successor, which has the wrong sequence number.
func isMailIndex(f opened) bool {
	name := path.Base(f.Link)
	return strings.HasPrefix(name, "dovecot.") && strings.HasSuffix(name, ".index.log") && flagsOf(f)&unix.O_ACCMODE == unix.O_RDWR
}

// isSambasOwn tells smbd's databases, logs and lock files from the files of its shares.
func isSambasOwn(f opened) bool {
	switch dir, name := path.Split(f.Link); {
	case slices.Contains([]string{".tdb", ".ldb", ".pid"}, path.Ext(name)), path.Base(dir) == "msg.lock":
		return true
	case strings.HasPrefix(dir, "/var/log/"), strings.HasPrefix(dir, "/run/samba/"), strings.HasPrefix(dir, "/sys/"):
		return true
	default: // a log elsewhere, or what its starter has given it
		return f.FD <= 2 || (strings.HasPrefix(name, "log.") || path.Ext(name) == ".log") && flagsOf(f)&unix.O_APPEND != 0
	}
}
