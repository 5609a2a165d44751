// Package prepared makes, before the freeze, an arriving container's user, IPC, network and mount namespaces, its mounts and its System V segments.
// Our CRIU adopts them in the place of new ones: Linux cannot move pages into a tmpfs or a segment later.
package prepared

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Set is what was made for one container. Only descriptors keep it, so nothing is left of it when the agent dies. Only Create and MakeMounts
// may run side by side.
type Set struct {
	idBase  uint32
	devices string
	namespaces
	mu       sync.Mutex
	mounts   map[uint32]*tmpfs
	trees    *trees
	endServe func()
}

// New makes nothing yet. idBase is the container's root on this host, and devices the tmpfs with its /dev and /dev/shm.
func New(idBase uint32, devices string) *Set {
	return &Set{idBase: idBase, devices: devices, mounts: map[uint32]*tmpfs{}, endServe: func() {}}
}

// Create makes an empty segment, as package sharedmem asks for it. A file has no name until [Replace].
func (s *Set) Create(g memory.Segment) (f *os.File, discard func(), err error) {
	if g.Kind == memory.DeviceFile {
		f, err = unnamedFile(s.idBase, unix.AT_FDCWD, s.devices)
		return f, nil, err
	}
	if s.ipc == nil {
		return nil, nil, errors.New("there are no namespaces")
	}
	switch g.Kind {
	case memory.SystemVSegment:
		return s.systemV(g)
	case memory.TmpfsFile:
		f, err = s.tmpfsFile(g)
		return f, nil, err
	}
	return nil, nil, fmt.Errorf("unknown kind %d", g.Kind)
}

// systemV makes a segment with all that cannot be changed later: its ID, key, size and creator.
func (s *Set) systemV(g memory.Segment) (f *os.File, discard func(), err error) {
	id := -1
	discard = func() {
		_ = sysvshm.In(s.ipc, func() error { _, err := unix.SysvShmCtl(id, unix.IPC_RMID, nil); return err }) // fails only if there is none
	}
	err = sysvshm.In(s.ipc, func() (err error) {
		if err = os.WriteFile("/proc/sys/kernel/shm_next_id", strconv.AppendUint(nil, g.ID, 10), 0); err != nil {
			return err
		}
		if err = setEffective(g.UID, g.GID); err == nil {
			id, err = unix.SysvShmGet(int(g.Key), int(g.Size), unix.IPC_CREAT|unix.IPC_EXCL|0o600)
		}
		if err = errors.Join(err, setEffective(0, 0)); err != nil {
			return err
		}
		if uint64(id) != g.ID {
			return fmt.Errorf("it has got the ID %d", id)
		}
		f, err = sysvshm.Open(id)
		return err
	})
	if err != nil {
		discard()
		return nil, nil, fmt.Errorf("create a System V segment: %w", err)
	}
	return f, discard, nil
}

// setEffective changes the IDs of this thread alone.
func setEffective(uid, gid uint32) error {
	const keep = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESGID, keep, uintptr(gid), keep); errno != 0 {
		return os.NewSyscallError("setresgid", errno)
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, keep, uintptr(uid), keep); errno != 0 {
		return os.NewSyscallError("setresuid", errno)
	}
	return nil
}

// Adopted tells whether a restored process has the segments that were made here. s may be nil.
func (s *Set) Adopted(pid int) bool {
	if s == nil || s.ipc == nil {
		return false
	}
	ours, err1 := s.ipc.Stat()
	theirs, err2 := os.Stat(fmt.Sprintf("/proc/%d/ns/ipc", pid))
	return err1 == nil && err2 == nil && os.SameFile(ours, theirs)
}

// Close lets go of everything. What CRIU has adopted stays the container's. s may be nil.
func (s *Set) Close() {
	if s == nil {
		return
	}
	s.endServe()
	s.trees.close()
	s.namespaces.close()
	for _, m := range s.mounts {
		m.root.Close()
	}
}

func unnamedFile(idBase uint32, dir int, path string) (f *os.File, err error) {
	err = thread.AsOwner(int(idBase), func() error {
		fd, err := unix.Openat(dir, path, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err == nil {
			f = os.NewFile(uintptr(fd), "prepared")
		}
		return os.NewSyscallError("O_TMPFILE", err)
	})
	return f, err
}

// Replace puts a file from [Set.Create] in the place of a regular file in dir, with that one's owner and mode. It does nothing, and returns false, if that has
// other names too or lies in another file system.
func Replace(dir int, name string, with *os.File) (bool, error) {
	var old, made unix.Stat_t
	fd := int(with.Fd())
	if err := errors.Join(unix.Fstatat(dir, name, &old, unix.AT_SYMLINK_NOFOLLOW), unix.Fstat(fd, &made)); err != nil {
		return false, err
	}
	if old.Mode&unix.S_IFMT != unix.S_IFREG || old.Nlink != 1 || old.Dev != made.Dev {
		return false, nil
	}
	return true, thread.AsOwner(int(made.Uid), func() error {
		return errors.Join(unix.Unlinkat(dir, name, 0), unix.Linkat(fd, "", dir, name, unix.AT_EMPTY_PATH),
			unix.Fchown(fd, int(old.Uid), int(old.Gid)), unix.Fchmod(fd, old.Mode&^unix.S_IFMT))
	})
}
