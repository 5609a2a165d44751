package carry

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Process is a live process of the container.
type Process struct {
	Host   int    // pid on this host
	PID    int    // pid in the container
	Status string // /proc/PID/status
	Files  []File
	// LongPaths: one of its files has a path of more than [MaxPath] bytes. Files lacks those that the kernel does not name.
	LongPaths bool
	pidfd     int
	listed    time.Time       // its files
	asleep    *asleep.Process // nil: it may have run since any earlier look
	twin      bool            // it is remembered: see Guest.RememberTwins
}

// MaxPath is the longest path that is restored, in bytes. CRIU adds to it, within PATH_MAX.
const MaxPath = 4000

// File is an open descriptor.
type File struct {
	Process *Process
	FD      int
	Link    string // target of /proc/PID/fd/FD
	// lockable: the process runs, and may be about to release a lock by closing the file.
	lockable bool
	idle     bool // a sleeper's or a twin's, and stateless
}

// Ref names a descriptor on both hosts.
type Ref struct{ PID, FD int }

func (r Ref) String() string { return fmt.Sprintf("descriptor %d of process %d", r.FD, r.PID) }

// Processes is a snapshot of the processes and their descriptors, both in ascending order.
func (g *Guest) Processes() ([]*Process, error) {
	type key struct{}
	return Snapshot(g, key{}, func() ([]*Process, error) {
		status, err := proc.ReadFile(g.Proc("status"))
		if err != nil {
			return nil, err
		}
		depth := len(proc.IDs(status))
		pids, err := g.Pids()
		if err != nil {
			return nil, err
		}
		type result struct {
			*Process
			err error
		}
		var all []*Process
		if g.twins != nil {
			all, pids = g.unchangedTwins(pids)
		} else {
			all, pids = g.sleepers(pids)
		}
		for _, r := range quick.Map(pids, func(pid int) result { p, err := g.readProcess(pid, depth); return result{p, err} }) {
			if r.err == nil {
				g.onRefresh = append(g.onRefresh, func() { unix.Close(r.pidfd); r.pidfd = -1 })
				all = append(all, r.Process)
			} else if !Gone(r.err) {
				err = r.err
			}
		}
		if err != nil {
			return nil, err
		}
		slices.SortFunc(all, func(a, b *Process) int { return a.PID - b.PID })
		return all, nil
	})
}

func (g *Guest) readProcess(pid, depth int) (p *Process, err error) {
	if err := g.Err(); err != nil {
		return nil, err
	}
	p = &Process{Host: pid, asleep: asleep.Of(pid)}
	if err := p.readStatus(); err != nil {
		return nil, err
	}
	ids := proc.IDs(p.Status)
	exiting := proc.Field(p.Status, "VmSize") == "" && proc.Field(p.Status, "Threads") == "1"
	if depth == 0 || len(ids) < depth || exiting { // a restoring CRIU is in the cgroups, but not in the pid namespace
		return nil, unix.ESRCH
	}
	p.PID = ids[depth-1]
	var buf [unix.PathMax]byte
	each := procfd.EachFrozen
	if g.Running() {
		each = procfd.Each
	}
	err = each(pid, func(l procfd.Link) {
		n, err := l.Target(buf[:])
		if p.LongPaths = p.LongPaths || n > MaxPath || err == unix.ENAMETOOLONG; err == nil { // else it was closed meanwhile
			p.Files = append(p.Files, File{Process: p, FD: l.FD, Link: string(buf[:n]), lockable: l.Lockable})
		}
	})
	if p.listed = time.Now(); err != nil {
		return nil, err
	}
	if p.pidfd, err = unix.PidfdOpen(pid, 0); err == unix.EINVAL { // it is being reaped
		err = unix.ESRCH
	}
	return p, err
}

// ReadDir lists the remaining entries of an open directory.
func ReadDir(dir int) (names []string, err error) {
	var buf [8192]byte
	for {
		n, err := unix.Getdents(dir, buf[:])
		if n <= 0 {
			return names, err
		}
		_, _, names = unix.ParseDirent(buf[:n], -1, names)
	}
}

// Tasks is a snapshot of the container's threads in the kernel's memory. On a kernel without BPF and BTF it has none.
func (g *Guest) Tasks() kernel.Tasks {
	type key struct{}
	tasks, _ := Snapshot(g, key{}, func() (tasks kernel.Tasks, _ error) {
		if namespace := new(unix.Stat_t); unix.Stat(g.Proc("ns/pid"), namespace) == nil { // else it has ended
			tasks, _ = kernel.TasksIn(uint32(namespace.Ino))
		}
		return tasks, nil
	})
	return tasks
}

// Process finds a process by its pid in the container.
func (g *Guest) Process(pid int) (*Process, error) {
	all, err := g.Processes()
	if err != nil {
		return nil, err
	}
	i, ok := slices.BinarySearchFunc(all, pid, func(p *Process, pid int) int { return p.PID - pid })
	if !ok {
		return nil, fmt.Errorf("process %d is missing", pid)
	}
	return all[i], nil
}

// File finds a descriptor.
func (g *Guest) File(r Ref) (File, error) {
	p, err := g.Process(r.PID)
	if err != nil {
		return File{}, err
	}
	f, ok := p.File(r.FD)
	if !ok {
		return f, fmt.Errorf("%v is missing", r)
	}
	return f, nil
}

// File finds a descriptor by its number.
func (p *Process) File(fd int) (File, bool) {
	if i, ok := slices.BinarySearchFunc(p.Files, fd, func(f File, fd int) int { return f.FD - fd }); ok {
		return p.Files[i], true
	}
	return File{}, false
}

// With is [File.With] for the descriptor that r names.
func (g *Guest) With(r Ref, use func(fd int) error) error {
	f, err := g.File(r)
	if err != nil {
		return err
	}
	return f.With(use)
}

// EachFile visits the descriptors whose link has a prefix. It skips those that are closed meanwhile, and the stateless ones of sleepers.
func (g *Guest) EachFile(prefix string, visit func(File) error) error {
	all, err := g.Processes()
	for _, p := range all {
		for _, f := range p.Files {
			if f.idle || !strings.HasPrefix(f.Link, prefix) {
				continue
			}
			if err := g.Err(); err != nil {
				return err
			}
			if err := visit(f); err != nil && !Gone(err) {
				return err
			}
		}
	}
	return err
}

// Proc is a path below the process's directory in /proc.
func (p *Process) Proc(name string) string { return "/proc/" + strconv.Itoa(p.Host) + "/" + name }

// Dup duplicates a descriptor of the process into the agent.
func (p *Process) Dup(fd int) (int, error) {
	pidfd := p.pidfd
	if pidfd < 0 && (p.asleep != nil || p.twin) {
		var err error
		if pidfd, err = unix.PidfdOpen(p.Host, 0); err != nil {
			return -1, os.NewSyscallError("pidfd_open", err)
		}
		defer unix.Close(pidfd)
	}
	dup, err := unix.PidfdGetfd(pidfd, fd, 0)
	return dup, os.NewSyscallError("pidfd_getfd", err)
}

// Blocker attributes a blocker to the process. The reason continues the sentence "process 7 (name) ...".
func (p *Process) Blocker(code, reason, remedy string) cluster.Blocker {
	name := strconv.Quote(proc.Field(p.Status, "Name")) // the guest chooses it, and it is shown on terminals
	return cluster.Blocker{Code: code, PID: p.PID, Command: name[1 : len(name)-1], Reason: reason, Remedy: remedy}
}

// Ref names the descriptor.
func (f File) Ref() Ref { return Ref{f.Process.PID, f.FD} }

// Lockable tells whether a lock could outlive its close if anything but [File.Look] reached the file.
func (f File) Lockable() bool { return f.lockable }

// Path is the descriptor's link in /proc. For any file of a running process, use [File.Look].
func (f File) Path() string { return f.Process.Proc("fd/" + strconv.Itoa(f.FD)) }

// Look calls use with a link that leads to the file, and keeps none of its locks beyond a close. Its name is an absolute path.
func (f File) Look(use func(procfd.Link) error) error {
	if !f.lockable {
		return use(procfd.Direct(f.Process.Host, f.FD))
	}
	err := error(unix.ENOENT)
	procfd.ByName(f.Process.Host, f.FD, func(l procfd.Link) { err = use(l) })
	return err
}

// Stat asks no file server.
func (f File) Stat() (st unix.Statx_t, err error) {
	err = f.Look(func(l procfd.Link) error { return l.Stat(&st) })
	return st, err
}

// Unchanged tells whether the descriptor still has its link.
func (f File) Unchanged() bool {
	var link string
	err := f.Look(func(l procfd.Link) (err error) { link, err = os.Readlink(l.Name); return err })
	return err == nil && link == f.Link
}

// State takes no duplicate, and disturbs a running process less than Info.
func (f File) State() (kernel.Descriptor, error) { return procfd.State(f.Process.Host, f.FD) }

// Info reads the descriptor's fdinfo.
func (f File) Info() (string, error) {
	return proc.ReadFile(f.Process.Proc("fdinfo/" + strconv.Itoa(f.FD)))
}

// HasLock tells whether the open file has a lock or a lease. One that was closed has none.
func (f File) HasLock() bool {
	if state, err := f.State(); err != nil || state.Locks >= 0 {
		return err == nil && state.Locks > 0
	}
	info, _ := f.Info()
	return strings.Contains(info, "\nlock:")
}

// Compare orders descriptors by their open files. One that was closed meanwhile equals none.
func (f File) Compare(other File) int {
	const kcmpFile = 0
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(f.Process.Host), uintptr(other.Process.Host), kcmpFile, uintptr(f.FD), uintptr(other.FD), 0)
	if errno != 0 || order == 1 {
		return -1
	}
	return int(order)
}

// With lends use a duplicate of the descriptor, which shares its offset and flags. See [Guest.running] for its harm.
func (f File) With(use func(fd int) error) error {
	fd, err := f.Process.Dup(f.FD)
	if err == nil {
		defer unix.Close(fd)
		err = use(fd)
	}
	if err != nil {
		return fmt.Errorf("%v: %w", f.Ref(), err)
	}
	return nil
}

// Descendants is [Guest.Processes] without those that were started from outside, which are blockers whatever they hold.
func (g *Guest) Descendants() ([]*Process, error) {
	all, err := g.Processes()
	children := map[string][]*Process{}
	var own []*Process
	for _, p := range all {
		if parent := proc.Field(p.Status, "PPid"); p.Host == g.Init {
			own = append(own, p)
		} else {
			children[parent] = append(children[parent], p)
		}
	}
	for i := 0; i < len(own); i++ {
		own = append(own, children[strconv.Itoa(own[i].Host)]...)
	}
	return own, err
}
