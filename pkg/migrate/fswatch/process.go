package fswatch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/internal/procmap"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
)

// process is one look at the files of a process.
type process struct {
	*users
	*use
	pid   int
	host  bool // it is not the container's
	brief bool // only one thread's descriptors of files, and shared mappings
	pidfd int  // see writesEnded
	buf   []byte
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// inspect looks at the memory, and at each table of descriptors. The first thread may have ended before the others.
func (p *process) inspect() error {
	if z := asleep.Of(p.pid); z != nil {
		return p.inspectSleeper(z)
	}
	if p.brief {
		if err := cmp.Or(p.descriptors(p.pid), p.mappings(procDir(p.pid))); !ended(err) {
			return err
		}
	}
	threads := []int{p.pid}
	var st unix.Stat_t
	if task := procDir(p.pid) + "/task"; unix.Stat(task, &st) == nil && st.Nlink > 3 { // two, and one for each thread
		if err := p.each(task, func(_ int, name string) {
			if tid, _ := strconv.Atoi(name); tid != p.pid {
				threads = append(threads, tid)
			}
		}); err != nil && !ended(err) {
			return err
		}
	}
	memory, table := false, 0
	for _, tid := range threads {
		var err error
		if table == 0 || !sameDescriptors(table, tid) {
			table, err = tid, p.descriptors(tid)
		}
		if err == nil && !memory { // map_files exists for processes only, but any thread's number names one
			err = p.mappings(procDir(tid))
			memory = err == nil
		}
		if err != nil && !ended(err) {
			return err
		}
	}
	return nil
}

func sameDescriptors(a, b int) bool {
	const files = 2 // KCMP_FILES
	order, _, errno := unix.Syscall(unix.SYS_KCMP, uintptr(a), uintptr(b), files)
	return errno == 0 && order == 0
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

// each calls f for the names in a directory.
func (p *process) each(path string, f func(dir int, name string)) error {
	dir, err := openProc(path, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	for {
		n, err := unix.Getdents(dir, p.buf)
		if err != nil || n == 0 {
			return err
		}
		_, _, names := unix.ParseDirent(p.buf[:n], -1, nil)
		for _, name := range names {
			f(dir, name)
		}
	}
}

func (p *process) descriptors(tid int) error {
	p.pidfd = -1
	defer func() {
		if p.pidfd >= 0 {
			unix.Close(p.pidfd)
		}
	}()
	return procfd.Each(tid, func(l procfd.Link) {
		var st unix.Statx_t
		if l.Stat(&st) != nil {
			return
		}
		if i, ok := p.writable(l, &st); ok {
			if p.open[i] = struct{}{}; !p.host && !p.writesEnded(tid, l.FD, i, &st) {
				p.mapped[i] = struct{}{}
			}
		} else if !p.brief && p.lost == "" && p.hides(l.Dir, l.Name, &st) {
			p.lost = fmt.Sprintf("process %d keeps descriptors in a socket or an io_uring", p.pid)
		}
	})
}

// follow asks no server, which may be dead or frozen.
func follow(dir int, name string, st *unix.Statx_t) bool {
	return unix.Statx(dir, name, unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS, st) == nil
}

// writable tells whether a link in /proc/PID/fd or map_files leads to a file that may be in the tree, and is open for writing.
func (p *process) writable(l procfd.Link, st *unix.Statx_t) (inode, bool) {
	i := inode{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}
	_, was := p.last.open[i] // one too many costs less than asking again
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Nlink == 0 || !(was && p.tree.stamps()) && !l.Writes() {
		return i, false
	}
	switch {
	case i.dev == p.tree.dev:
		return i, true
	case p.host:
	case p.tree.overlay:
		p.lost = errLayers.Error()
	case p.onOverlay(i.dev, l.Dir, l.Name):
		p.overlaid = overlaid
	}
	return i, p.tree.btrfs && st.Dev_major == 0
}

// hides tells whether a descriptor holds others, of which /proc does not tell the files.
func (p *process) hides(dir int, name string, st *unix.Statx_t) bool {
	key := "\nscm_fds:"
	if kind := st.Mode & unix.S_IFMT; kind != unix.S_IFSOCK {
		if kind != 0 {
			return false
		}
		if n, err := unix.Readlinkat(dir, name, p.buf); err != nil || string(p.buf[:n]) != "anon_inode:[io_uring]" {
			return false
		}
		key = "\nUserFiles:"
	}
	info, err := unix.Openat(dir, "../fdinfo/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return !ended(err)
	}
	defer unix.Close(info)
	n, _ := procmap.Reader(info).Read(p.buf) // it may be closed by now
	_, count, found := bytes.Cut(p.buf[:n], []byte(key))
	if !found { // a socket of another family, or a ring that is too busy to tell
		return st.Mode&unix.S_IFMT == 0
	}
	return !bytes.HasPrefix(bytes.TrimSpace(count), []byte("0"))
}

// mappings finds the files that are mapped and were opened for writing. A shared mapping may be write-protected by now. A private one
// changes nothing, but keeps the file from being closed.
func (p *process) mappings(proc string) error {
	return p.mappingsOf(proc, func(visit func(procmap.Mapping) error) error { return eachMapping(proc, p.brief, visit) })
}

func eachMapping(proc string, onlyShared bool, visit func(procmap.Mapping) error) error {
	maps, err := openProc(proc+"/maps", unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer unix.Close(maps)
	return procmap.Files(maps, onlyShared, visit)
}

// inspectSleeper reads the mappings of a process once, and passes over descriptors that are no files and hold none.
func (p *process) inspectSleeper(z *asleep.Process) (err error) {
	type key struct{}
	if slices.ContainsFunc(z.Files, func(f asleep.File) bool { return !f.Stateless && !strings.HasPrefix(f.Link, "pipe:") }) {
		err = p.descriptors(p.pid)
	}
	dir := procDir(p.pid)
	all, failed := asleep.Remember(z, key{}, func() (all []procmap.Mapping, _ error) {
		err := eachMapping(dir, false, func(m procmap.Mapping) error { all = append(all, m); return nil })
		return all, err
	})
	err = cmp.Or(err, failed, p.mappingsOf(dir, func(visit func(procmap.Mapping) error) error {
		for _, m := range all {
			if !m.Shared && p.brief {
				continue
			}
			if err := visit(m); err != nil {
				return err
			}
		}
		return nil
	}))
	if ended(err) {
		return nil
	}
	return err
}

func (p *process) mappingsOf(proc string, each func(func(procmap.Mapping) error) error) (err error) {
	files := -1
	defer func() {
		if files >= 0 {
			unix.Close(files)
		}
	}()
	return each(func(m procmap.Mapping) error {
		if !m.Shared && !p.tree.btrfs { // one look at the file costs less than one at each of its mappings
			if m.Device == p.tree.dev {
				p.open[inode{m.Device, m.Inode}] = struct{}{}
				return nil
			}
			if p.tree.overlay || p.overlay != "" { // else it may be all that shows an overlay
				return nil
			}
		}
		if !p.tree.btrfs && !p.tree.overlay && m.Device != p.tree.dev && p.noOverlay(m.Device) {
			return nil
		}
		if files < 0 {
			if files, err = openProc(proc+"/map_files", unix.O_PATH|unix.O_DIRECTORY); err != nil {
				return err
			}
		}
		var st unix.Statx_t
		l := procfd.Link{Dir: files, Name: m.Link()}
		if !l.Writes() || l.Stat(&st) != nil {
			return nil
		}
		if i, ok := p.writable(l, &st); ok && m.Shared && !p.host {
			p.mapped[i] = struct{}{}
		} else if ok {
			p.open[i] = struct{}{}
		}
		return nil
	})
}
