package ipc

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// SemUndo is the unit for what SEM_UNDO adds to semaphores when a process exits.
type SemUndo struct {
	Adjustments []adjustment
	// Used are the sets that have had an operation. Programs take a sem_otime of 0 to mean that a set is not initialized yet.
	Used []uint32
}

type adjustment struct {
	PID, Set int
	Number   uint16
	Value    int16
}

// Name implements [carry.Unit].
func (*SemUndo) Name() string { return "sem-undo" }

func (u *SemUndo) read(g *carry.Guest) error {
	var table string
	err := g.Inside(func() (err error) {
		table, err = proc.ReadFile("/proc/sysvipc/sem")
		return err
	})
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	sizes := map[uint32]uint32{}
	for line := range strings.Lines(table) {
		var skip, otime int
		var id, size uint32
		if _, err := fmt.Sscanf(line, "%d %d %o %d %d %d %d %d %d", &skip, &id, &skip, &size, &skip, &skip, &skip, &skip, &otime); err == nil {
			sizes[id] = size
		}
		if otime != 0 {
			u.Used = append(u.Used, id)
		}
	}
	if len(sizes) == 0 {
		return nil
	}
	var namespace unix.Stat_t
	if err := unix.Stat(g.Proc("ns/ipc"), &namespace); err != nil {
		return err
	}
	u.Adjustments, err = readUndoLists(uint32(namespace.Ino), sizes)
	return err
}

// Detect implements [carry.Detector].
func (*SemUndo) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	var u SemUndo
	if err := u.read(g); err != nil {
		return []cluster.Blocker{{
			Code: "semaphore", Reason: "it has System V semaphores, whose undo lists cannot be read: " + err.Error(),
			Remedy: "use a kernel with BPF and BTF, or " + carry.RestartRemedy,
		}}, nil
	}
	return u.sharedLists(g), nil
}

// sharedLists finds processes that were cloned with CLONE_SYSVSEM. Each would get the adjustments of all.
func (u *SemUndo) sharedLists(g *carry.Guest) (found []cluster.Blocker) {
	const kcmpUndoList = 6
	last := map[adjustment]*carry.Process{} // with the same adjustment
	for _, a := range u.Adjustments {
		p, err := g.Process(a.PID)
		if err != nil {
			continue // it is new
		}
		a.PID = 0
		if other := last[a]; other != nil {
			if order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(p.Host), uintptr(other.Host), kcmpUndoList, 0, 0, 0); errno == 0 && order == 0 {
				found = append(found, p.Blocker("semaphore", fmt.Sprintf("shares its undo list with process %d", other.PID), "end it, or "+carry.RestartRemedy))
			}
		}
		last[a] = p
	}
	return found
}

// Save implements [carry.Saver].
func (u *SemUndo) Save(g *carry.Guest) (err error) {
	if err = u.read(g); len(u.Adjustments) > 0 {
		g.Require(u, "SEM_UNDO of semaphores")
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *SemUndo) Restore(g *carry.Guest, stage carry.Stage) error { return u.restoreWith(g, stage, 1) }

// restoreWith has a process of the sets' namespace mark them as used.
func (u *SemUndo) restoreWith(g *carry.Guest, stage carry.Stage, pid int) error {
	if stage != carry.Restored || len(u.Used)+len(u.Adjustments) == 0 {
		return nil
	}
	var all []adjustment
	for _, set := range u.Used {
		all = append(all, adjustment{PID: pid, Set: int(set), Value: 1}, adjustment{PID: pid, Set: int(set), Value: -1})
	}
	return inject.Run(g, func(s *inject.Session) error {
		for _, a := range append(all, u.Adjustments...) {
			t, err := s.Task(a.PID)
			if err == nil {
				err = a.apply(t, a.Value)
			}
			if err != nil {
				return fmt.Errorf("semaphore %d of set %d: %w", a.Number, a.Set, err)
			}
		}
		return nil
	})
}

// apply adds to the adjustment with two operations that cancel out, only one of which is to be undone.
func (a adjustment) apply(t *inject.Task, value int16) (err error) {
	const semUndo = 0x1000
	type sembuf struct {
		number    uint16
		op, flags int16
	}
	undone, kept := sembuf{a.Number, -value, unix.IPC_NOWAIT | semUndo}, sembuf{a.Number, value, unix.IPC_NOWAIT}
	for _, ops := range [][2]sembuf{{undone, kept}, {kept, undone}} { // the semaphore must stay in range in between
		if err = t.Do(unix.SYS_SEMOP, a.Set, inject.Bytes(&ops), len(ops)); !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.ERANGE) {
			return err
		}
	}
	if value/2 == 0 {
		return err
	}
	if err := a.apply(t, value/2); err != nil {
		return err
	}
	return a.apply(t, value-value/2)
}
