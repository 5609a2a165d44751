package fswatch

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// use is what processes can change without an event, by inode.
type use struct {
	mapped map[inode]struct{} // shared, from a file that is open for writing
	open   map[inode]struct{} // for writing
	lost   string             // why that can't be told
}

// mostLists bounds how often the processes are listed for one look.
const mostLists = 16

// inUse looks at the processes' descriptors and mappings. Those that end meanwhile have closed their files.
func (t tree) inUse(pids func() ([]int, error)) (use, error) {
	u := use{mapped: make(map[inode]struct{}), open: make(map[inode]struct{})}
	if pids == nil {
		return u, nil
	}
	// A process can leave a mapping to a child that was not listed yet, and end before it is looked at: list until there are no new ones.
	known, namespaces := make(map[int]bool), make(map[string]bool)
	for range mostLists {
		all, err := pids()
		if err != nil {
			return u, err
		}
		all = slices.DeleteFunc(slices.Clone(all), func(pid int) bool { return known[pid] })
		if len(all) == 0 {
			return u, nil
		}
		if err := t.look(all, namespaces, &u); err != nil {
			return u, err
		}
		for _, pid := range all {
			known[pid] = true
		}
	}
	u.lost = "processes are started faster than they can be inspected"
	return u, nil
}

// look adds what the processes use to u. namespaces are the mount namespaces that were looked at.
func (t tree) look(pids []int, namespaces map[string]bool, u *use) error {
	found := make([]use, len(pids))
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i, pid := range pids {
		proc := "/proc/" + strconv.Itoa(pid)
		ns, err := os.Readlink(proc + "/ns/mnt")
		first := err == nil && !namespaces[ns]
		namespaces[ns] = true
		g.Go(func() (err error) {
			found[i], err = t.process(proc)
			if errors.Is(err, unix.EACCES) || errors.Is(err, unix.EPERM) {
				found[i].lost = fmt.Sprintf("no permission to inspect process %d", pid)
				return nil
			}
			if err == nil && first && found[i].lost == "" {
				found[i].lost, err = t.mounts(proc)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, f := range found {
		maps.Copy(u.mapped, f.mapped)
		maps.Copy(u.open, f.open)
		if f.lost != "" {
			u.lost = f.lost
		}
	}
	return nil
}

// process looks at one process. Its first thread may have ended before the others; then one of those has the files and the memory.
func (t tree) process(proc string) (use, error) {
	u := use{mapped: make(map[inode]struct{}), open: make(map[inode]struct{})}
	found, err := t.thread(proc, &u)
	if found || err != nil {
		return u, err
	}
	threads, err := filepath.Glob(proc + "/task/*")
	if err != nil {
		return u, err
	}
	for _, thread := range threads {
		// map_files exists for processes only, but any thread's number names one.
		if found, err := t.thread("/proc/"+filepath.Base(thread), &u); found || err != nil {
			return u, err
		}
	}
	return u, nil
}

// thread tells whether there is still memory to look at.
func (t tree) thread(proc string, u *use) (bool, error) {
	if err := t.descriptors(proc, u); err != nil && !ended(err) {
		return false, err
	}
	err := t.mappings(proc, u)
	if ended(err) {
		return false, nil
	}
	return err == nil, err
}

func ended(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) }

// openProc opens something below /proc. The package os would cost more than all the rest: it asks whether the file can be waited for.
func openProc(path string, flags int) (int, error) {
	for {
		if fd, err := unix.Open(path, flags|unix.O_CLOEXEC, 0); err != unix.EINTR {
			return fd, err
		}
	}
}

func (t tree) descriptors(proc string, u *use) error {
	dir, err := openProc(proc+"/fd", unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	buf := make([]byte, 4096)
	for {
		n, err := unix.Getdents(dir, buf)
		if err != nil || n == 0 {
			return err
		}
		_, _, names := unix.ParseDirent(buf[:n], -1, nil)
		for _, name := range names {
			if ino, ok := t.writable(dir, name, u); ok {
				u.open[ino] = struct{}{}
			}
		}
	}
}

// writable looks at one of the links in /proc/PID/fd or map_files, whose mode tells how the file was opened.
func (t tree) writable(dir int, name string, u *use) (ino inode, ok bool) {
	var link, st unix.Stat_t
	if unix.Fstatat(dir, name, &link, unix.AT_SYMLINK_NOFOLLOW) != nil || link.Mode&0o200 == 0 || unix.Fstatat(dir, name, &st, 0) != nil {
		return ino, false
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Nlink == 0 {
		return ino, false
	}
	if st.Dev != t.dev && t.overlay {
		u.lost = errLayers.Error()
	}
	return inode{st.Dev, st.Ino}, st.Dev == t.dev || t.btrfs
}

// procmapQuery is struct procmap_query of linux/fs.h (Linux 6.11): it finds one mapping without printing all of them.
type procmapQuery struct {
	size, flags, addr            uint64
	start, end, perms            uint64
	pageSize, offset, inode      uint64
	major, minor, nameLen, idLen uint32
	nameAddr, idAddr             uint64
}

const (
	procmapQueryIoctl = 0xc0686611 // _IOWR('f', 17, struct procmap_query)

	queryShared     = 0x08
	queryNext       = 0x10 // the one that covers the address, or the next
	queryFileBacked = 0x20
)

// mappings finds the files that are mapped shared and were opened for writing; the mapping may be write-protected by now.
func (t tree) mappings(proc string, u *use) error {
	maps, err := openProc(proc+"/maps", unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer unix.Close(maps)
	files := -1
	defer func() {
		if files >= 0 {
			unix.Close(files)
		}
	}()
	return sharedMappings(maps, func(start, end uint64) error {
		if files < 0 {
			if files, err = openProc(proc+"/map_files", unix.O_PATH|unix.O_DIRECTORY); err != nil {
				return err
			}
		}
		if ino, ok := t.writable(files, fmt.Sprintf("%x-%x", start, end), u); ok {
			u.mapped[ino] = struct{}{}
		}
		return nil
	})
}

// sharedMappings calls f for each shared mapping of a file, with its addresses. maps is an opened /proc/PID/maps.
func sharedMappings(maps int, f func(start, end uint64) error) error {
	q := procmapQuery{size: uint64(unsafe.Sizeof(procmapQuery{})), flags: queryShared | queryFileBacked | queryNext}
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(maps), procmapQueryIoctl, uintptr(unsafe.Pointer(&q)))
		switch errno {
		case 0:
			if err := f(q.start, q.end); err != nil {
				return err
			}
			q.addr = q.end
		case unix.ENOENT:
			return nil
		case unix.EINTR:
		case unix.ENOTTY:
			return printedMappings(maps, f)
		default:
			return errno
		}
	}
}

// printedMappings is for older kernels.
func printedMappings(maps int, f func(start, end uint64) error) error {
	lines := bufio.NewReader(reader(maps))
	any := false
	for {
		line, err := lines.ReadString('\n')
		if line == "" {
			if !any {
				return unix.ESRCH // no memory: it has ended
			}
			return nil
		}
		if err != nil {
			return err
		}
		any = true
		// START-END PERMS OFFSET MAJOR:MINOR INODE PATH
		field := strings.Fields(line)
		if len(field) < 5 || len(field[1]) != 4 || field[1][3] != 's' || field[4] == "0" {
			continue
		}
		from, to, _ := strings.Cut(field[0], "-")
		start, err1 := strconv.ParseUint(from, 16, 64)
		end, err2 := strconv.ParseUint(to, 16, 64)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if err := f(start, end); err != nil {
			return err
		}
	}
}

// reader reads a descriptor.
type reader int

func (r reader) Read(b []byte) (int, error) {
	for {
		switch n, err := unix.Read(int(r), b); {
		case err == unix.EINTR:
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.EOF
		default:
			return n, nil
		}
	}
}

// mounts looks for an overlay in the processes' mount namespace that could write into the tree: what is mapped through an overlay is
// changed and closed without an event.
func (t tree) mounts(proc string) (lost string, err error) {
	b, err := os.ReadFile(proc + "/mountinfo")
	if err != nil {
		if ended(err) || errors.Is(err, unix.EINVAL) {
			err = nil
		}
		return "", err
	}
	self := fmt.Sprintf("%d:%d", unix.Major(t.dev), unix.Minor(t.dev))
	for line := range bytes.Lines(b) {
		if !bytes.Contains(line, []byte(" - overlay ")) || !bytes.Contains(line, []byte("upperdir=")) {
			continue
		}
		if f := bytes.Fields(line); len(f) > 4 && string(f[2]) != self {
			return fmt.Sprintf("an overlay is mounted on %s in the container", f[4]), nil
		}
	}
	return "", nil
}
