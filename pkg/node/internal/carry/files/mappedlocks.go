package files

import (
	"errors"
	"fmt"
	"slices"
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

// Detect also collects the locks that can be carried.
func (u *MappedLocks) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	return u.collect(g, func(proc.Mapping) bool { return true })
}

func (u *MappedLocks) collect(g *carry.Guest, looks func(proc.Mapping) bool) (found []cluster.Blocker, _ error) {
	u.Locks = nil
	processes, err := g.Processes()
	if err != nil {
		return nil, err
	}
	var locks []heldLock
	if kernel.Prepare() == nil {
		locks, err = findHolders(g, processes, looks)
	} else {
		locks, err = guessHolders(g, processes)
	}
	if err != nil {
		return nil, err
	}
	for _, l := range locks {
		shared := slices.DeleteFunc(slices.Clone(l.holders), func(m mapping) bool { return !strings.HasSuffix(m.Permissions, "s") })
		if m := l.holders[0]; !l.Flock || len(shared) == 0 || onSharedStorage(g, m) {
			reason := fmt.Sprintf("maps %q, which is locked without an open descriptor", m.path)
			found = append(found, m.process.Blocker("lock", reason, "end it, or "+carry.RestartRemedy))
		} else {
			u.Locks = append(u.Locks, mappedLock{l.Excludes, shared})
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

// Save looks only at shared mappings, which are few. Without BPF it does not look for new locks, because /proc/locks is slow.
func (u *MappedLocks) Save(g *carry.Guest) error {
	processes, err := g.Processes()
	if err != nil || len(u.Locks) == 0 && (kernel.Prepare() != nil || !sharesLockedFile(g, processes)) {
		return err
	}
	err = carry.Refuse(u.collect(g, proc.Mapping.Shared))
	if len(u.Locks) > 0 {
		g.Require(u, "locks on mapped files")
	}
	return err
}

// AnyMapping implements [carry.Mapper].
func (u *MappedLocks) AnyMapping(match func(pid int, start, end uint64) bool) bool {
	return slices.ContainsFunc(u.Locks, func(l mappedLock) bool {
		return slices.ContainsFunc(l.Mappings, func(m mapping) bool { return match(m.PID, uint64(m.Start), uint64(m.End)) })
	})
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
