package files

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// MappedLocks is the unit for a flock whose descriptor was closed, and that a mapping keeps alive. Every JVM has one, on its
// performance counters. The target locks the file and maps it again, through the locked descriptor.
type MappedLocks struct {
	Locks []mappedLock

	checked map[int]bool // the processes that Detect has seen
}

type mappedLock struct {
	Exclusive bool
	Mappings  []mapping
}

type mapping struct {
	PID                int
	Start, End, Offset int
	Permissions        string

	process *carry.Process
	path    string
}

func (m mapping) link(p *carry.Process) string {
	return p.Proc(fmt.Sprintf("map_files/%x-%x", m.Start, m.End))
}

// Name implements [carry.Unit].
func (*MappedLocks) Name() string { return "mapped-locks" }

// withoutDescriptor returns the host's locks on mapped files that no descriptor of the container has.
func withoutDescriptor(g *carry.Guest, processes []*carry.Process) ([]lock, map[string][]mapping, error) {
	all, err := hostLocks()
	if err != nil || len(all) == 0 {
		return nil, nil, err
	}
	byFile := mappingsOf(processes, all)
	if all = slices.DeleteFunc(all, func(l lock) bool { return len(byFile[l.file]) == 0 }); len(all) == 0 {
		return nil, nil, nil
	}
	known, err := readLocks(g, lockable)
	explained := map[string]bool{}
	for _, l := range known {
		explained[l.Kind+l.file], explained[l.Kind+l.file+" "+l.owner] = true, true
	}
	return slices.DeleteFunc(all, func(l lock) bool {
		if l.Kind == "FLOCK" && l.Mode == "READ" && slices.ContainsFunc(byFile[l.file], l.takenBy) { // another's descriptor may have its own
			return explained[l.Kind+l.file+" "+l.owner]
		}
		return explained[l.Kind+l.file]
	}), byFile, err
}

// hostLocks lists those that belong to open files, each once. The kernel prints a page at a time, and repeats or skips a line if a lock changes
// in between, so a longer table is read several times.
func hostLocks() (all []lock, _ error) {
	seen := map[lock]bool{}
	for range 3 {
		table, err := proc.ReadFile("/proc/locks")
		for _, l := range parseLocks(carry.Ref{}, "lock: "+strings.ReplaceAll(table, "\n", "\nlock: ")) {
			if !seen[l] && (l.Kind == "FLOCK" || l.Kind == "OFDLCK") {
				seen[l], all = true, append(all, l)
			}
		}
		if err != nil || len(table) < os.Getpagesize()-256 {
			return all, err
		}
	}
	return all, nil
}

// takenBy tells whether the process of a mapping has taken the lock.
func (l lock) takenBy(m mapping) bool { return strconv.Itoa(m.process.Host) == l.owner }

// mappingsOf returns the mappings of locked files, by device and inode.
func mappingsOf(processes []*carry.Process, locks []lock) map[string][]mapping {
	all := map[string][]mapping{}
	for _, l := range locks {
		all[l.file] = nil
	}
	for _, p := range processes {
		maps, _ := proc.Maps(p.Host) // none if it has exited
		for m := range maps {
			file := m.Device + ":" + m.Inode
			if others, locked := all[file]; locked {
				all[file] = append(others, mapping{p.PID, int(m.Start), int(m.End), int(m.Offset), m.Permissions, p, m.Path})
			}
		}
	}
	return all
}

// Detect also collects the locks that can be carried.
func (u *MappedLocks) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	u.Locks, u.checked = nil, map[int]bool{}
	processes, err := g.Processes()
	if err != nil {
		return nil, err
	}
	for _, p := range processes {
		u.checked[p.Host] = true
	}
	locks, byFile, err := withoutDescriptor(g, processes)
	if err != nil {
		return nil, err
	}
	for _, l := range locks {
		// Nothing tells which mapping has the lock: those of the process that took it, or else of its heirs.
		all := slices.DeleteFunc(slices.Clone(byFile[l.file]), func(m mapping) bool { return !l.takenBy(m) })
		if len(all) == 0 {
			all = byFile[l.file]
		}
		shared := slices.DeleteFunc(slices.Clone(all), func(m mapping) bool { return !strings.HasSuffix(m.Permissions, "s") })
		if m := all[0]; l.Kind != "FLOCK" || len(shared) == 0 || onSharedStorage(g, m) {
			reason := fmt.Sprintf("maps %q, which is locked without an open descriptor", m.path)
			found = append(found, m.process.Blocker("lock", reason, "end it, or "+carry.RestartRemedy))
		} else {
			u.Locks = append(u.Locks, mappedLock{l.Mode == "WRITE", shared})
		}
	}
	return found, nil
}

// onSharedStorage tells whether the frozen source would keep the target from taking the lock.
func onSharedStorage(g *carry.Guest, m mapping) bool {
	on := func(mountPoint string) bool {
		var top, file unix.Stat_t
		return unix.Stat(g.Proc("root")+mountPoint, &top) == nil && unix.Stat(m.link(m.process), &file) == nil && top.Dev == file.Dev
	}
	s := g.Container.Spec
	return slices.ContainsFunc(s.AllVolumes(), func(v cluster.Volume) bool { return v.Storage != "" && v.MountPoint != "" && on(v.MountPoint) }) ||
		slices.ContainsFunc(s.Binds, func(b cluster.Bind) bool { return b.Shared && on(b.MountPoint) })
}

// Save looks again only if there is a reason to, because /proc/locks is slow.
func (u *MappedLocks) Save(g *carry.Guest) error {
	processes, err := g.Processes()
	looked := map[string]bool{}
	suspect := func(p *carry.Process) bool {
		maps, _ := proc.Maps(p.Host) // it is frozen
		for m := range maps {
			if file := fmt.Sprint(m.Device, m.Inode, u.checked[p.Host]); strings.HasSuffix(m.Permissions, "s") && !looked[file] {
				if looked[file] = true; mayBeLocked(p.Proc(m.Link()), !u.checked[p.Host]) {
					return true
				}
			}
		}
		return false
	}
	if err != nil || len(u.Locks) == 0 && !slices.ContainsFunc(processes, suspect) {
		return err
	}
	if err = carry.Refuse(u.Detect(g)); len(u.Locks) > 0 {
		g.Require(u, "locks on mapped files")
	}
	return err
}

// mayBeLocked asks the kernel's memory whether a mapped file has a flock. Locks on ranges are mostly a descriptor's, so they count only
// for a new process, as does a kernel that cannot be asked.
func mayBeLocked(link string, newProcess bool) bool {
	fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return newProcess
	}
	defer unix.Close(fd)
	state, known := kernel.DescriptorOf(os.Getpid(), fd)
	return state.Flocked || newProcess && (state.Locked || !known)
}

// Restore must precede [Locks]: closing the descriptor releases the process's POSIX locks on the file.
func (u *MappedLocks) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Locks) == 0 {
		return nil
	}
	return inject.Run(g, func(s *inject.Session) (err error) {
		for _, l := range u.Locks {
			err = errors.Join(err, l.restore(s))
		}
		return err
	})
}

func (l mappedLock) restore(s *inject.Session) error {
	operation, access, link := unix.LOCK_SH, unix.O_RDONLY, ""
	if l.Exclusive {
		operation = unix.LOCK_EX
	}
	var tasks []*inject.Task
	for _, m := range l.Mappings {
		t, err := s.Task(m.PID)
		if err != nil {
			return err
		}
		tasks, link = append(tasks, t), m.link(t.Process)
		var st unix.Stat_t
		if unix.Lstat(link, &st) == nil && st.Mode&unix.S_IWUSR != 0 { // the link's mode shows how the file was opened
			access = unix.O_RDWR
		}
	}
	fd, err := unix.Open(link, access|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", link, err)
	}
	defer unix.Close(fd)
	for i, m := range l.Mappings {
		t, protection := tasks[i], 0
		for _, letter := range m.Permissions {
			protection |= map[rune]int{'r': unix.PROT_READ, 'w': unix.PROT_WRITE, 'x': unix.PROT_EXEC}[letter]
		}
		err = errors.Join(err, t.Lend(fd, func(fd int) error {
			return errors.Join(
				t.Do(unix.SYS_FLOCK, fd, operation|unix.LOCK_NB),
				t.Do(unix.SYS_MMAP, m.Start, m.End-m.Start, protection, unix.MAP_SHARED|unix.MAP_FIXED, fd, m.Offset))
		}))
	}
	return err
}
