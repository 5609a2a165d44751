// Package procfd reads the descriptors of a process.
//
// Every read below /proc/PID/fd holds the open file for an instant. If the process closes it just then, the file stays open, with its locks, until
// the reader's system call returns. So the descriptors of a running process are listed through BPF, and a file that is used for locks is
// reached by its name. fdinfo, which holds a file longest, is avoided.
package procfd

import (
	"fmt"
	"iter"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
)

// Link is a symbolic link of /proc that leads to the file of a descriptor. It is valid during the call that has got it.
type Link struct {
	TID, FD int
	Dir     int
	Name    string // relative to Dir
	// Lockable: the file has been locked, and a later look at the running process must go through [ByName].
	Lockable bool
}

// Target reads the link.
func (l Link) Target(buf []byte) (int, error) { return unix.Readlinkat(l.Dir, l.Name, buf) }

// Stat asks no file server, which may be dead or frozen.
func (l Link) Stat(st *unix.Statx_t) error {
	return unix.Statx(l.Dir, l.Name, unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS|unix.STATX_BTIME|unix.STATX_MNT_ID, st)
}

// Writes tells whether the file was opened for writing.
func (l Link) Writes() bool {
	if l.Lockable {
		d, err := State(l.TID, l.FD)
		return err == nil && (d.Flags&unix.O_ACCMODE == unix.O_WRONLY || d.Flags&unix.O_ACCMODE == unix.O_RDWR)
	}
	var link unix.Stat_t
	return unix.Fstatat(l.Dir, l.Name, &link, unix.AT_SYMLINK_NOFOLLOW) == nil && link.Mode&unix.S_IWUSR != 0
}

// Direct is the descriptor's own link.
func Direct(tid, fd int) Link {
	return Link{TID: tid, FD: fd, Dir: unix.AT_FDCWD, Name: "/proc/" + strconv.Itoa(tid) + "/fd/" + strconv.Itoa(fd)}
}

// ByName calls use with a link that does not hold the open file. For a file that has no name in the process's root, it is the direct one. use is
// not called if the descriptor is found closed.
func ByName(tid, fd int, use func(Link)) {
	table, ok := kernel.TableOf(tid)
	if !ok {
		use(Direct(tid, fd))
		return
	}
	defer table.Close()
	byName(table, Direct(tid, fd), use)
}

func byName(table kernel.Table, l Link, use func(Link)) {
	l.Lockable = true
	located, err := table.Locate(l.FD)
	if err == nil {
		defer unix.Close(located)
		l.Dir, l.Name = unix.AT_FDCWD, "/proc/self/fd/"+strconv.Itoa(located)
	}
	if err != unix.EBADF {
		use(l)
	}
}

// Each visits the descriptors of a thread that may be running, in ascending order.
func Each(tid int, visit func(Link)) error {
	return while(tid, true, func(l Link) bool { visit(l); return true })
}

// EachFrozen is the same for a thread that cannot close any, and faster.
func EachFrozen(tid int, visit func(Link)) error {
	return while(tid, false, func(l Link) bool { visit(l); return true })
}

// All yields those of [Each]; nothing if the thread has ended.
func All(tid int) iter.Seq[Link] {
	return func(yield func(Link) bool) { _ = while(tid, true, yield) }
}

func while(tid int, running bool, visit func(Link) bool) error {
	dir, err := -1, error(unix.EINTR)
	for err == unix.EINTR {
		dir, err = unix.Open("/proc/"+strconv.Itoa(tid)+"/fd", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	var buf [8192]byte
	if !running {
		return list(tid, dir, buf[:], visit)
	}
	table, ok := kernel.TableOf(tid)
	if !ok {
		const oneEntry = 32 + 7 // however it is aligned
		return list(tid, dir, buf[:oneEntry], visit)
	}
	defer table.Close()
	if !table.Each(func(s kernel.Slot) bool {
		l, more := Link{TID: tid, FD: s.FD, Dir: dir, Name: strconv.Itoa(s.FD)}, true
		if !s.Lockable {
			return visit(l)
		}
		byName(table, l, func(l Link) { more = visit(l) })
		return more
	}) {
		return unix.ESRCH
	}
	return nil
}

func list(tid, dir int, buf []byte, visit func(Link) bool) error {
	var names []string
	for {
		n, err := unix.Getdents(dir, buf)
		if n <= 0 {
			return err
		}
		_, _, names = unix.ParseDirent(buf[:n], -1, names[:0])
		for _, name := range names {
			if fd, _ := strconv.Atoi(name); !visit(Link{TID: tid, FD: fd, Dir: dir, Name: name}) {
				return nil
			}
		}
	}
}

// State fails for a descriptor that is closed. On a kernel without BPF and BTF it knows only the flags and the offset, and the rest reads as true or unknown.
func State(tid, fd int) (kernel.Descriptor, error) {
	table, ok := kernel.TableOf(tid)
	if !ok {
		return fromInfo(tid, fd)
	}
	defer table.Close()
	if d, open := table.Descriptor(fd); open {
		return d, nil
	}
	return kernel.Descriptor{}, unix.ENOENT
}

func fromInfo(tid, fd int) (kernel.Descriptor, error) {
	d := kernel.Descriptor{Signals: true, Flocked: true, Locked: true, Leased: true, Locks: -1}
	info, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo/%d", tid, fd))
	if err != nil {
		return d, err
	}
	defer info.Close()
	var head [64]byte
	n, err := info.Read(head[:])
	if err == nil {
		_, err = fmt.Sscanf(string(head[:n]), "pos: %d\nflags: %o", &d.Offset, &d.Flags)
	}
	d.Flags &^= unix.O_CLOEXEC
	return d, err
}
