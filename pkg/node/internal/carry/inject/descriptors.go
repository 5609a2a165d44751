package inject

import (
	"encoding/binary"
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
)

var native = binary.NativeEndian

// channel is a socket pair over which the agent passes descriptors to a task.
type channel struct{ agent, task int }

// Take moves a descriptor from the task to the agent.
func (t *Task) Take(fd int) (int, error) {
	dup, err := t.Dup(fd)
	if err != nil {
		return -1, err
	}
	if err := t.Do(unix.SYS_CLOSE, fd); err != nil {
		unix.Close(dup)
		return -1, err
	}
	return dup, nil
}

// Socketpair creates a pair of unix sockets in the task.
func (t *Task) Socketpair(typ int) ([2]int, error) {
	fds := make([]byte, 8)
	err := t.Do(unix.SYS_SOCKETPAIR, unix.AF_UNIX, typ, 0, fds)
	return [2]int{int(native.Uint32(fds)), int(native.Uint32(fds[4:]))}, err
}

// Lend gives the task a duplicate of the agent's descriptor while use runs.
func (t *Task) Lend(fd int, use func(fd int) error) error {
	received, err := t.Give(fd)
	if err != nil {
		return err
	}
	return errors.Join(use(received), t.Do(unix.SYS_CLOSE, received))
}

// Give is Lend for good. The descriptor stays open across exec.
func (t *Task) Give(fd int) (int, error) {
	if t.channel == nil {
		pair, err := t.Socketpair(unix.SOCK_DGRAM)
		if err != nil {
			return -1, err
		}
		agent, err := t.Take(pair[0])
		if err != nil {
			return -1, err
		}
		t.channel = &channel{agent, pair[1]}
	}
	if err := unix.Sendmsg(t.channel.agent, nil, unix.UnixRights(fd), nil, 0); err != nil {
		return -1, err
	}
	var layout unix.Msghdr
	msg := make([]byte, unix.SizeofMsghdr+unix.CmsgSpace(4))
	native.PutUint64(msg[unsafe.Offsetof(layout.Control):], uint64(t.scratch+unix.SizeofMsghdr))
	native.PutUint64(msg[unsafe.Offsetof(layout.Controllen):], uint64(unix.CmsgSpace(4)))
	if err := t.Do(unix.SYS_RECVMSG, t.channel.task, msg, unix.MSG_DONTWAIT); err != nil {
		return -1, err
	}
	if native.Uint32(msg[unsafe.Offsetof(layout.Flags):])&unix.MSG_CTRUNC != 0 {
		return -1, unix.EMFILE
	}
	return int(native.Uint32(msg[unix.SizeofMsghdr+unix.CmsgLen(0):])), nil
}

func (t *Task) closeChannel() error {
	if t.channel == nil {
		return nil
	}
	unix.Close(t.channel.agent)
	return t.Do(unix.SYS_CLOSE, t.channel.task)
}
