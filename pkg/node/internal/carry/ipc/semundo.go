package ipc

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// SemUndo is the unit for what SEM_UNDO adds to semaphores when a process exits.
type SemUndo struct{ Adjustments []adjustment }

type adjustment struct {
	PID, Set int
	Number   uint16
	Value    int16
}

// Name implements [carry.Unit].
func (*SemUndo) Name() string { return "sem-undo" }

func adjustments(g *carry.Guest) ([]adjustment, error) {
	var table string
	err := g.Inside(func() (err error) {
		table, err = carry.ReadFile("/proc/sysvipc/sem")
		return err
	})
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return nil, err
	}
	sizes := map[uint32]uint32{}
	for line := range strings.Lines(table) {
		var key, mode int
		var id, size uint32
		if _, err := fmt.Sscanf(line, "%d %d %o %d", &key, &id, &mode, &size); err == nil {
			sizes[id] = size
		}
	}
	if len(sizes) == 0 {
		return nil, nil
	}
	var namespace unix.Stat_t
	if err := unix.Stat(g.Proc("ns/ipc"), &namespace); err != nil {
		return nil, err
	}
	return readUndoLists(uint32(namespace.Ino), sizes)
}

// Detect implements [carry.Detector].
func (*SemUndo) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	if _, err := adjustments(g); err != nil {
		return []cluster.Blocker{{
			Code: "semaphore", Reason: "it has System V semaphores, whose undo lists cannot be read: " + err.Error(),
			Remedy: "use a kernel with BPF and BTF, or " + carry.RestartRemedy,
		}}, nil
	}
	return nil, nil
}

// Save implements [carry.Saver].
func (u *SemUndo) Save(g *carry.Guest) (err error) {
	if u.Adjustments, err = adjustments(g); len(u.Adjustments) > 0 {
		g.Require(u, "SEM_UNDO of semaphores")
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *SemUndo) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Adjustments) == 0 {
		return nil
	}
	return inject.Run(g, func(s *inject.Session) error {
		for _, a := range u.Adjustments {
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
