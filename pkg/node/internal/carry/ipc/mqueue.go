// Package ipc has the units for POSIX message queues, System V semaphores, eventfds and pipes.
package ipc

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// MessageQueues is the unit for POSIX message queues. CRIU fails on any queue that it sees, by a descriptor or in a mount, so
// only the others can be carried.
type MessageQueues struct{ Queues []queue }

type queue struct {
	Name           string
	Mode, UID, GID uint32
	Attr           queueAttr
	Messages       []message
}

// queueAttr is struct mq_attr.
type queueAttr struct {
	Flags, MaxMessages, MessageSize, Messages int64
	_                                         [4]int64
}

type message struct {
	Priority uint32
	Data     []byte
}

// Name implements [carry.Unit].
func (*MessageQueues) Name() string { return "mqueue" }

// listQueues returns the directory of the container's queues, in a mount that is attached nowhere, and their names.
func listQueues(g *carry.Guest) (dir int, names []string, err error) {
	type key struct{}
	dir, err = carry.Keep(g, key{}, func() (mount int, err error) {
		var config int
		err = g.Inside(func() (err error) {
			config, err = unix.Fsopen("mqueue", unix.FSOPEN_CLOEXEC)
			return err
		})
		if err == unix.ENODEV { // this kernel has none
			return -1, nil
		}
		if err != nil {
			return -1, err
		}
		defer unix.Close(config)
		if err := unix.FsconfigCreate(config); err != nil {
			return -1, err
		}
		if mount, err = unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, 0); err == nil {
			g.Defer(func() { go unix.Close(mount) }) // unmounting waits for an RCU grace period
		}
		return mount, err
	})
	if err != nil || dir < 0 {
		return -1, nil, err
	}
	list, err := unix.Openat(dir, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, nil, err
	}
	defer unix.Close(list)
	names, err = carry.ReadDir(list)
	return dir, names, err
}

// Detect implements [carry.Detector].
func (*MessageQueues) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	dir, names, err := listQueues(g)
	if dir < 0 || err != nil {
		return nil, err
	}
	var fs unix.Stat_t
	err = errors.Join(unix.Fstat(dir, &fs), g.EachFile("/", func(f carry.File) error {
		if st, err := f.Stat(); err == nil && unix.Mkdev(st.Dev_major, st.Dev_minor) == fs.Dev && st.Ino != fs.Ino {
			found = append(found, f.Process.Blocker("mqueue", fmt.Sprintf("has the POSIX message queue %q open", f.Link), "end it, or "+carry.RestartRemedy))
		}
		return nil
	}))
	if err != nil || len(names) == 0 {
		return found, err
	}
	roots, err := g.Roots()
	for _, p := range roots {
		mounts, _ := g.Mounts(p)
		if i := slices.IndexFunc(mounts, func(m *mountinfo.Info) bool { return m.FSType == "mqueue" }); i >= 0 {
			reason := fmt.Sprintf("has %q mounted, with the POSIX message queue %q in it", mounts[i].Mountpoint, names[0])
			found = append(found, p.Blocker("mqueue", reason, "unmount it, remove the queue, or "+carry.RestartRemedy))
		}
	}
	return found, err
}

// Save implements [carry.Saver].
func (u *MessageQueues) Save(g *carry.Guest) error {
	_, names, err := listQueues(g)
	if len(names) > 0 {
		g.Require(u, "POSIX message queues")
	}
	return err
}

// Frozen implements [carry.Freezer].
func (u *MessageQueues) Frozen(g *carry.Guest) error {
	dir, names, err := listQueues(g)
	for _, name := range names {
		q := queue{Name: name}
		if err := q.read(dir); err != nil {
			return fmt.Errorf("queue %q: %w", name, err)
		}
		u.Queues = append(u.Queues, q)
	}
	return err
}

// read receives the messages and sends them again at once: a queue cannot be peeked at.
func (q *queue) read(dir int) error {
	fd, err := unix.Openat(dir, q.Name, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	q.Mode, q.UID, q.GID = st.Mode&0o7777, st.Uid, st.Gid
	if _, _, errno := unix.Syscall(unix.SYS_MQ_GETSETATTR, uintptr(fd), 0, uintptr(unsafe.Pointer(&q.Attr))); errno != 0 {
		return errno
	}
	buf := make([]byte, q.Attr.MessageSize)
	for range q.Attr.Messages {
		var priority uint32
		n, _, errno := unix.Syscall6(unix.SYS_MQ_TIMEDRECEIVE, uintptr(fd), uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)),
			uintptr(unsafe.Pointer(&priority)), 0, 0)
		if errno != 0 {
			return errors.Join(errno, q.send(fd))
		}
		q.Messages = append(q.Messages, message{priority, bytes.Clone(buf[:n])})
	}
	return q.send(fd)
}

func (q *queue) send(fd int) error {
	for _, m := range q.Messages {
		_, _, errno := unix.Syscall6(unix.SYS_MQ_TIMEDSEND, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(m.Data))), uintptr(len(m.Data)),
			uintptr(m.Priority), 0, 0)
		if errno != 0 {
			return errno
		}
	}
	return nil
}

// Restore has init create the queues, so that they count against the container's limits.
func (u *MessageQueues) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Queues) == 0 {
		return nil
	}
	return inject.Run(g, func(s *inject.Session) error {
		init, err := s.Task(1)
		if err != nil {
			return err
		}
		for _, q := range u.Queues {
			if err := q.restore(init); err != nil {
				return fmt.Errorf("queue %q: %w", q.Name, err)
			}
		}
		return nil
	})
}

func (q *queue) restore(t *inject.Task) error {
	fd, err := t.Call(unix.SYS_MQ_OPEN, []byte(q.Name+"\x00"), unix.O_CREAT|unix.O_EXCL|unix.O_RDWR|unix.O_NONBLOCK, 0, inject.Bytes(&q.Attr))
	if err == nil {
		fd, err = t.Take(fd)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return errors.Join(q.send(fd), unix.Fchown(fd, int(q.UID), int(q.GID)), unix.Fchmod(fd, q.Mode))
}
