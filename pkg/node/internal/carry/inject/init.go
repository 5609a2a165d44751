package inject

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// AsInit calls f with the container's first process, for a request that the kernel takes only from within the container's user namespace.
func AsInit(g *carry.Guest, f func(*Task) error) error {
	return Run(g, func(s *Session) error {
		t, err := s.Task(1)
		if err != nil {
			return err
		}
		return f(t)
	})
}

// WithCopy gives the task a copy of data, of any size, while use runs.
func (t *Task) WithCopy(data []byte, use func(address int) error) error {
	address, err := t.Call(unix.SYS_MMAP, 0, len(data), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, 0, 0)
	if err != nil {
		return err
	}
	local, remote := []unix.Iovec{{Base: &data[0], Len: uint64(len(data))}}, []unix.RemoteIovec{{Base: uintptr(address), Len: len(data)}}
	if _, err = unix.ProcessVMWritev(t.Host, local, remote, 0); err == nil {
		err = use(address)
	}
	return errors.Join(err, t.Do(unix.SYS_MUNMAP, address, len(data)))
}

// Write has the task write a message to a socket of the agent.
func (t *Task) Write(fd int, data []byte) error {
	return t.Lend(fd, func(fd int) error {
		return t.WithCopy(data, func(address int) error { return t.Do(unix.SYS_WRITE, fd, address, len(data)) })
	})
}

// SetLongOption has the task set an option, of any size, of a socket of the agent.
func (t *Task) SetLongOption(fd, level, option int, value []byte) error {
	return t.Lend(fd, func(fd int) error {
		return t.WithCopy(value, func(address int) error { return t.Do(unix.SYS_SETSOCKOPT, fd, level, option, address, len(value)) })
	})
}
