package ipc

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// SystemV is the unit for what CRIU drops of System V segments and message queues.
type SystemV struct {
	Removed, Locked []int          // segments
	QueueSizes      map[int]uint64 // where they are not the default
}

// Name implements [carry.Unit].
func (*SystemV) Name() string { return "sysv" }

const (
	segmentRemoved, segmentLocked = 0o1000, 0o2000 // in its mode
	shmLock                       = 11
	largestMessage                = 8192 // that CRIU restores
)

// object is the beginning of a line in /proc/sysvipc. size is that of a segment, or of the messages in a queue.
type object struct {
	id         int
	mode, size uint64
}

func parseObjects(table string) (all []object) {
	for line := range strings.Lines(table) {
		var o object
		if _, err := fmt.Sscanf(line, "%d %d %o %d", new(int), &o.id, &o.mode, &o.size); err == nil {
			all = append(all, o)
		}
	}
	return all
}

// objects and sysctl read the calling thread's IPC namespace. The kernel may have none.
func objects(kind string) []object {
	table, _ := proc.ReadFile("/proc/sysvipc/" + kind)
	return parseObjects(table)
}

func sysctl(name string) uint64 {
	text, _ := proc.ReadFile("/proc/sys/kernel/" + name)
	n, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	return n
}

// queueState is struct msqid64_ds.
type queueState struct {
	_        unix.SysvIpcPerm
	_        [5]uint64
	maxBytes uint64
	_        [3]uint64
}

func (s *queueState) control(id, command int) error {
	if _, _, errno := unix.Syscall(unix.SYS_MSGCTL, uintptr(id), uintptr(command), uintptr(unsafe.Pointer(s))); errno != 0 {
		return os.NewSyscallError("msgctl", errno)
	}
	return nil
}

// Detect implements [carry.Detector].
func (*SystemV) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = g.Inside(func() error {
		if len(objects("shm")) > 0 && sysctl("shm_rmid_forced") != 0 {
			found = append(found, cluster.Blocker{
				Code: "sysv", Reason: "it has System V segments, which kernel.shm_rmid_forced would remove during the restore",
				Remedy: "set that to 0, or " + carry.RestartRemedy,
			})
		}
		for _, q := range objects("msg") {
			if q.size > sysctl("msgmnb") || q.size > largestMessage && sysctl("msgmax") > largestMessage {
				found = append(found, cluster.Blocker{
					Code: "sysv", Reason: fmt.Sprintf("System V message queue %d holds more than can be restored", q.id), Transient: true,
					Remedy: "try again when it has been read, or " + carry.RestartRemedy,
				})
			}
		}
		return nil
	})
	return found, err
}

// Save implements [carry.Saver].
func (u *SystemV) Save(g *carry.Guest) error {
	err := g.Inside(func() error {
		for _, s := range objects("shm") {
			if s.mode&segmentRemoved != 0 {
				u.Removed = append(u.Removed, s.id)
			}
			if s.mode&segmentLocked != 0 {
				u.Locked = append(u.Locked, s.id)
			}
		}
		u.QueueSizes = map[int]uint64{}
		for _, q := range objects("msg") {
			var state queueState
			if state.control(q.id, unix.IPC_STAT) == nil && state.maxBytes != sysctl("msgmnb") { // else it was removed meanwhile
				u.QueueSizes[q.id] = state.maxBytes
			}
		}
		return nil
	})
	if len(u.Removed)+len(u.Locked) > 0 {
		g.Require(u, "a System V segment that is locked or marked for removal")
	}
	if len(u.QueueSizes) > 0 {
		g.Require(u, "the size of a System V message queue")
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *SystemV) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held || len(u.Removed)+len(u.Locked)+len(u.QueueSizes) == 0 {
		return nil
	}
	return g.Inside(func() (err error) {
		control := func(ids []int, command int) {
			for _, id := range ids {
				if _, e := unix.SysvShmCtl(id, command, nil); e != nil {
					err = errors.Join(err, fmt.Errorf("segment %d: %w", id, e))
				}
			}
		}
		control(u.Locked, shmLock)
		control(u.Removed, unix.IPC_RMID)
		for id, size := range u.QueueSizes {
			var state queueState
			e := state.control(id, unix.IPC_STAT)
			if state.maxBytes = size; e == nil {
				e = state.control(id, unix.IPC_SET)
			}
			if e != nil {
				err = errors.Join(err, fmt.Errorf("message queue %d: %w", id, e))
			}
		}
		return err
	})
}
