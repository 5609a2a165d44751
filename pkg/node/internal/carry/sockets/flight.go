package sockets

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// holdsDescriptors tells whether descriptors wait in a socket.
func holdsDescriptors(s *carry.Socket) bool {
	if !isUnix(s) || s.Events&unix.POLLIN == 0 {
		return false
	}
	info, _ := s.Info() // it was closed
	count := proc.Field(info, "scm_fds")
	return count != "" && count != "0"
}

// EachInFlight lends visit the descriptors that wait in the unix sockets of a frozen container.
func EachInFlight(g *carry.Guest, visit func(s *carry.Socket, fd int)) error {
	readable := func(s *carry.Socket) bool { return s.Events&unix.POLLERR == 0 && holdsDescriptors(s) } // reading would clear an error
	return g.EachSocket(readable, func(s *carry.Socket, fd int) error {
		if enabled(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN) {
			return nil
		}
		return peek(fd, s.Type, func(m message) error {
			for _, sent := range m.rights() {
				visit(s, sent)
			}
			return nil
		})
	})
}

// uncarriedInFlight describes a file that was sent and cannot move in its message. No unit reaches it there, so it must have nothing
// that one carries, or a process must hold it too. peekable: [EachInFlight] finds it.
func uncarriedInFlight(g *carry.Guest, f kernel.File, peekable bool) string {
	const memMajor = 1 // null, zero, full, random, urandom
	kind := f.Mode & unix.S_IFMT
	switch {
	case f.Signals:
		return "a file that sends signals"
	case f.FileSystem == unix.SOCKFS_MAGIC:
		if s := held(g).sockets[f.Inode]; s == nil || isUnix(s) { // [Peers] could not replace it
			return "a socket"
		}
	case f.FileSystem == unix.PIPEFS_MAGIC:
		if f.Flags&unix.O_DIRECT != 0 || f.User != g.IDBase() && !held(g).pipes[fmt.Sprintf("pipe:[%d]", f.Inode)] {
			return "a pipe"
		}
	case f.FileSystem == unix.NSFS_MAGIC:
		if !inUse(g, f.Inode) {
			return "a namespace that no process is in"
		}
	case f.FileSystem == unix.ANON_INODE_FS_MAGIC && f.Name == "[eventfd]" && !f.Semaphore:
	case kind == unix.S_IFCHR && f.Major == memMajor && slices.Contains([]uint32{3, 5, 7, 8, 9}, f.Minor):
	case f.Locked || f.Flocked && (!peekable || kind != unix.S_IFREG || f.FileSystem == unix.NFS_SUPER_MAGIC || f.FileSystem == unix.CEPH_SUPER_MAGIC || !g.Supported(&FlightLocks{})):
		return "the locked file " + fstree.Quote(f.Name)
	case f.Deleted || slices.Contains(pseudoFileSystems, f.FileSystem) || kind != unix.S_IFREG && kind != unix.S_IFIFO && (kind != unix.S_IFDIR || f.Offset != 0):
		return fstree.Quote(f.Name)
	case !reachable(g, f):
		return fstree.Quote(f.Name) + ", which no path leads to,"
	}
	return ""
}

// reachable tells whether CRIU would find a file again by its path.
func reachable(g *carry.Guest, f kernel.File) bool {
	id, below := f.Place()
	roots, _ := g.Roots() // the caller has a socket of these processes
	for _, p := range roots {
		mounts, _ := g.Mounts(p) // the check of mounts reports an error
		if i := slices.IndexFunc(mounts, func(m *mountinfo.Info) bool { return m.ID == id }); i >= 0 {
			var st unix.Statx_t
			err := p.At(path.Join(mounts[i].Mountpoint, below), func(dir int, base string) error {
				return unix.Statx(dir, base, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, unix.STATX_INO|unix.STATX_MNT_ID, &st)
			})
			return err == nil && st.Ino == f.Inode && st.Mnt_id == uint64(id)
		}
	}
	return false
}

var pseudoFileSystems = []int64{
	unix.ANON_INODE_FS_MAGIC, unix.PID_FS_MAGIC, unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC,
	unix.HUGETLBFS_MAGIC, unix.SECRETMEM_MAGIC, 0x19800202, // the last is of message queues
}

// holdings is what the processes have open.
type holdings struct {
	sockets map[uint64]*carry.Socket
	pipes   map[string]bool
}

func held(g *carry.Guest) holdings {
	type key struct{}
	h, _ := carry.Snapshot(g, key{}, func() (holdings, error) { // the caller has a socket of these lists
		h := holdings{map[uint64]*carry.Socket{}, map[string]bool{}}
		all, err := g.Sockets()
		for _, s := range all {
			h.sockets[s.Inode] = s
		}
		return h, errors.Join(err, g.EachFile("pipe:", func(f carry.File) error { h.pipes[f.Link] = true; return nil }))
	})
	return h
}

// inUse tells whether a process is in a namespace, by which CRIU finds that again.
func inUse(g *carry.Guest, namespace uint64) bool {
	type key uint64
	found, _ := carry.Snapshot(g, key(namespace), func() (bool, error) { // the caller has a socket of these processes
		all, err := g.Processes()
		for p := range carry.While(g, all) {
			for _, kind := range []string{"ipc", "uts", "net", "mnt", "pid", "user", "cgroup", "time"} {
				if link, _ := os.Readlink(p.Proc("ns/" + kind)); link == fmt.Sprintf("%s:[%d]", kind, namespace) {
					return true, nil
				}
			}
		}
		return false, err
	})
	return found
}
