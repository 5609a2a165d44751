// Package counts counts what the processes of a container have. It reads little of each object, and stops at the first limit.
package counts

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Unit is the first to count: once it has succeeded, the snapshots of processes, descriptors and mounts have a bounded size.
type Unit struct {
	// Tasks tells how many pids the container has, with those of zombies.
	Tasks func() int
}

// Name implements [carry.Unit]. Released agents know it by this one.
func (Unit) Name() string { return "image-count" }

// Count implements [carry.Counter].
func (u Unit) Count(g *carry.Guest, c *census.Counts) error {
	pids, err := g.Pids()
	if err = cmp.Or(err, c.Add(census.Processes, len(pids))); err != nil {
		return err
	}
	t := tally{g: g, Counts: c, seen: map[object]bool{}}
	for _, pid := range pids {
		if err := t.process(pid); err != nil {
			return err
		}
	}
	if err := cmp.Or(c.Add(census.Zombies, u.Tasks()-c.Of(census.Threads)), c.Add(census.Signals, t.signals-c.Of(census.Timers))); err != nil {
		return err
	}
	if err := g.EachFile("", t.descriptor); err != nil {
		return err
	}
	if err := t.filters(); err != nil {
		return err
	}
	return g.EachSocket(func(s *carry.Socket) bool { return true }, t.socket)
}

type tally struct {
	g *carry.Guest
	*census.Counts
	seen    map[object]bool
	signals int // with one for each timer
	buf     [16 << 10]byte
}

// object is something that several processes may have. Its name is hashed, since the guest chooses how long that is.
type object struct {
	kind census.Kind
	name xxh3.Uint128
}

// first tells whether an object is seen for the first time.
func (t *tally) first(kind census.Kind, name string) bool {
	o := object{kind, xxh3.HashString128(name)}
	seen := t.seen[o]
	t.seen[o] = true
	return !seen
}

// once counts an object unless that has been done.
func (t *tally) once(kind census.Kind, name string) error {
	if !t.first(kind, name) {
		return nil
	}
	return t.Add(kind, 1)
}

// process counts nothing of one that has exited.
func (t *tally) process(pid int) error {
	dir := "/proc/" + strconv.Itoa(pid) + "/"
	status, err := proc.ReadFile(dir + "status")
	if err != nil {
		return t.g.Err()
	}
	err = cmp.Or(t.g.Err(), t.Add(census.Threads, number(status, "Threads")), t.thread(status))
	if err == nil && number(status, "Threads") > 1 {
		threads, _ := os.ReadDir(dir + "task") // it may have exited, like each of them
		for _, thread := range threads {
			if err == nil && thread.Name() != strconv.Itoa(pid) {
				status, _ := proc.ReadFile(dir + "task/" + thread.Name() + "/status")
				err = cmp.Or(t.g.Err(), t.thread(status))
			}
		}
	}
	for _, step := range []func(dir string) error{t.namespaces, func(string) error { return t.descriptors(pid) }, t.timers, t.mappings} {
		if err == nil {
			err = step(dir)
		}
	}
	return err
}

// number is 0 where the kernel lacks the field.
func number(status, field string) int {
	text, _, _ := strings.Cut(proc.Field(status, field), "/")
	n, _ := strconv.Atoi(text)
	return n
}

// thread counts what each thread has of its own.
func (t *tally) thread(status string) error {
	if user, _, _ := strings.Cut(proc.Field(status, "Uid"), "\t"); t.first(census.Signals, user) {
		t.signals += number(status, "SigQ") // of all that user's processes
	}
	groups := len(strings.Fields(proc.Field(status, "Groups")))
	return cmp.Or(t.Add(census.Filters, max(number(status, "Seccomp_filters")-1, 0)), t.Add(census.Copied, 4*groups))
}

func (t *tally) namespaces(dir string) error {
	for _, name := range []string{"ns/uts", "ns/ipc"} {
		if id, err := os.Readlink(dir + name); err == nil && t.first(census.OtherNamespaces, id) && !t.first(census.OtherNamespaces, name) {
			if err := t.Add(census.OtherNamespaces, 1); err != nil { // the first of each type is the container's
				return err
			}
		}
	}
	id, err := os.Readlink(dir + "ns/mnt")
	root, _ := os.Readlink(dir + "root")
	if err != nil {
		return nil
	}
	// A process in a chroot sees only some mounts, so one outside is read even if the namespace is known.
	known := !t.first(census.MountNamespaces, id)
	if whole := root == "/" && t.first(census.Mounts, id); known && !whole {
		return nil
	}
	if !known {
		if err := t.Add(census.MountNamespaces, 1); err != nil {
			return err
		}
	}
	own := 0
	return t.lines(dir+"mountinfo", func(line []byte) error {
		own++
		if fields := bytes.SplitN(line, []byte(" "), 4); len(fields) == 4 && bytes.Contains(line, []byte(" - tmpfs ")) {
			if err := t.once(census.Tmpfs, string(fields[2])); err != nil {
				return err
			}
		}
		return cmp.Or(t.AtLeast(census.OwnMounts, own), t.Add(census.Mounts, 1), t.Add(census.Paths, len(line)))
	})
}

func (t *tally) descriptors(pid int) error {
	if p := asleep.Of(pid); p != nil {
		paths := 0
		for _, f := range p.Files {
			paths += len(f.Link)
		}
		return cmp.Or(t.g.Err(), t.Add(census.Descriptors, len(p.Files)), t.Add(census.Paths, paths))
	}
	for l := range procfd.All(pid) {
		n, _ := l.Target(t.buf[:]) // it was closed
		if err := cmp.Or(t.g.Err(), t.Add(census.Descriptors, 1), t.Add(census.Paths, max(n, 0))); err != nil {
			return err
		}
	}
	return nil
}

func (t *tally) timers(dir string) error {
	return t.lines(dir+"timers", func(line []byte) error {
		if !bytes.HasPrefix(line, []byte("ID:")) {
			return nil
		}
		return t.Add(census.Timers, 1)
	})
}

func (t *tally) mappings(dir string) error {
	return t.lines(dir+"maps", func(line []byte) error {
		if bytes.HasSuffix(line, []byte(deleted)) {
			if f := strings.Fields(string(line)); len(f) > 5 { // range, permissions, offset, device, inode, path
				kind := census.DeletedFiles
				if f[5] == "/dev/zero" || strings.HasPrefix(f[5], "/SYSV") || strings.HasPrefix(f[5], memfd) {
					kind = census.SharedMemory
				}
				if err := t.once(kind, f[3]+" "+f[4]); err != nil {
					return err
				}
			}
		}
		_, path, _ := bytes.Cut(line, []byte(" /"))
		return cmp.Or(t.Add(census.Mappings, 1), t.Add(census.Paths, len(path)))
	})
}

const (
	deleted = " (deleted)"
	memfd   = "/memfd:"
)

// descriptor counts what is behind one. The entries of an epoll set that several processes have are counted for each, as they are read.
func (t *tally) descriptor(f carry.File) error {
	var err error
	// The standard three are part of a process's cost, and anonymous files all have the same name.
	if f.FD > 2 && !strings.HasPrefix(f.Link, "anon_inode:") && !t.first(census.Inherited, strconv.Itoa(f.FD)+f.Link) {
		err = t.Add(census.Inherited, 1)
	}
	kind, prefix := census.Locks, "lock:"
	switch {
	case err != nil:
		return err
	case strings.HasPrefix(f.Link, "socket:"):
		return t.once(census.Sockets, f.Link)
	case f.Link == "anon_inode:[eventpoll]":
		kind, prefix = census.EpollEntries, "tfd:"
	case f.Link == "anon_inode:inotify":
		kind, prefix = census.Watches, "inotify wd:"
	case !strings.HasPrefix(f.Link, "/"):
		return nil
	default:
		state, _ := f.State() // it was closed
		if err := t.file(f); err != nil || state.Locks >= 0 {
			return cmp.Or(err, t.Add(census.Locks, max(state.Locks, 0)))
		}
	}
	return t.lines(f.Process.Proc("fdinfo/"+strconv.Itoa(f.FD)), func(line []byte) error {
		if !bytes.HasPrefix(line, []byte(prefix)) {
			return nil
		}
		return t.Add(kind, 1)
	})
}

func (t *tally) file(f carry.File) error {
	st, err := f.Stat()
	if err != nil {
		return nil // it was closed, or another unit has an objection
	}
	name := fmt.Sprintf("%02x:%02x %d", st.Dev_major, st.Dev_minor, st.Ino) // as in a mapping's line
	const ptmxMajor, ptmxMinor = 5, 2
	switch {
	case st.Mode&unix.S_IFMT == unix.S_IFIFO: // package descriptors counts those
	case st.Mode&unix.S_IFMT == unix.S_IFCHR && st.Rdev_major == ptmxMajor && st.Rdev_minor == ptmxMinor:
		info, _ := f.Info()                                      // it was closed
		number, _ := strconv.Atoi(proc.Field(info, "tty-index")) // the kernel prints a number
		return t.AtLeast(census.Terminals, number+1)             // it is the number that CRIU limits
	case strings.HasPrefix(f.Link, memfd):
		return t.once(census.SharedMemory, name)
	case strings.HasSuffix(f.Link, deleted):
		return t.once(census.DeletedFiles, name)
	}
	return nil
}

// sharedFilters is by how much cheaper a thread's filters are if its whole process has them: they are read, but not compiled again.
const sharedFilters = 64

// filters counts the instructions of seccomp filters.
func (t *tally) filters() error {
	if t.Of(census.Filters) == 0 {
		return nil
	}
	return t.g.Tasks().FilterLengths(func(threads []int, alike bool) error {
		sum := threads[0]
		for _, n := range threads[1:] {
			if alike {
				n /= sharedFilters
			}
			sum += n
		}
		return t.Add(census.Instructions, sum)
	})
}

// socket counts the kernel's memory for unread messages, of which each takes nearly 1 KiB at least. A unix message is charged to its sender.
func (t *tally) socket(s *carry.Socket, fd int) error {
	const received, sent, unacknowledged, options = 0, 2, 5, 6 // SK_MEMINFO_RMEM_ALLOC, _WMEM_ALLOC, _WMEM_QUEUED and _OPTMEM
	info, err := carry.GetOption(fd, unix.SOL_SOCKET, unix.SO_MEMINFO, make([]byte, 4*(options+1)))
	if err != nil || len(info) <= 4*options {
		return err
	}
	memory := func(field int) int { return int(binary.NativeEndian.Uint32(info[4*field:])) }
	if listens, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); s.IP() && (listens == 1 || !s.TCP()) {
		err = t.Add(census.Bound, 1) // each bind looks at all others with that port
	} else if s.TCP() {
		err = t.Add(census.TCPConnections, 1)
	}
	err = cmp.Or(err, t.Add(census.Copied, memory(options))) // a filter is charged to each socket that has it
	if s.TCP() {
		return cmp.Or(err, t.Add(census.QueuedTCP, memory(received)+memory(unacknowledged)))
	}
	if s.Family == unix.AF_UNIX && s.Events&unix.POLLIN != 0 {
		fdinfo, _ := s.Info()                                                   // it was closed
		err = cmp.Or(err, t.Add(census.Descriptors, number(fdinfo, "scm_fds"))) // those in flight
	}
	return cmp.Or(err, t.Add(census.Queued, memory(received)+memory(sent)), t.Add(census.Copied, peerGroups(fd)))
}

// peerGroups asks without a buffer, for which the kernel names the size in bytes.
func peerGroups(fd int) int {
	var size uint32
	_, _, _ = unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS, 0, uintptr(unsafe.Pointer(&size)), 0)
	return int(size)
}

// lines visits those of a file whose size the guest decides. One that cannot be read belongs to a process that has exited.
func (t *tally) lines(file string, visit func(line []byte) error) error {
	f, err := quick.Open(file, unix.O_RDONLY)
	if err != nil {
		return nil
	}
	defer f.Close()
	return eachLine(f, t.buf[:], func(line []byte) error { return cmp.Or(t.g.Err(), visit(line)) })
}

// eachLine keeps no more than buf of a line. It returns only the errors of visit.
func eachLine(r io.Reader, buf []byte, visit func(line []byte) error) error {
	for have, skipping := 0, false; ; {
		n, err := r.Read(buf[have:])
		rest := buf[:have+n]
		for len(rest) > 0 {
			line, after, whole := bytes.Cut(rest, []byte("\n"))
			if !whole && len(rest) < len(buf) {
				break
			}
			if !skipping {
				if err := visit(line); err != nil {
					return err
				}
			}
			rest, skipping = after, !whole
		}
		if have = copy(buf, rest); err != nil {
			return nil
		}
	}
}
