package inject

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// watch is a registration with an epoll instance.
type watch struct {
	epoll  carry.Ref
	fd     int
	events uint32
	data   uint64
}

// watches lists the registrations of the inode that holders have open.
func (s *Session) watches(holders []carry.File) ([]watch, error) {
	type inode struct{ device, number uint64 }
	all, err := carry.Snapshot(s.guest, inode{}, func() (map[inode][]watch, error) {
		all := map[inode][]watch{}
		return all, s.guest.EachFile("anon_inode:[eventpoll]", func(f carry.File) error {
			info, err := f.Info()
			for line := range strings.Lines(info) {
				w, of, offset := watch{epoll: f.Ref()}, inode{}, 0
				_, err := fmt.Sscanf(line, "tfd: %d events: %x data: %x pos:%d ino:%x sdev:%x", &w.fd, &w.events, &w.data, &offset, &of.number, &of.device)
				if err == nil {
					all[of] = append(all[of], w)
				}
			}
			return err
		})
	})
	var st unix.Stat_t
	if err == nil && len(holders) > 0 {
		err = unix.Stat(holders[0].Path(), &st)
	}
	return all[inode{uint64(unix.Minor(st.Dev)), st.Ino}], err
}

// current tells whether the process with the epoll instance has the file under the registered number.
func (w watch) current(holders []carry.File) bool {
	return slices.ContainsFunc(holders, func(f carry.File) bool { return f.Ref() == carry.Ref{PID: w.epoll.PID, FD: w.fd} })
}

// Replaceable tells whether [Session.Replace] can repeat all epoll registrations of a socket.
func (s *Session) Replaceable(holders []carry.File) bool {
	all, _ := s.watches(holders) // Replace reports the error
	for _, w := range all {      // an instance that several processes share is listed for each
		if !slices.ContainsFunc(all, func(o watch) bool { return o.fd == w.fd && o.data == w.data && o.current(holders) }) {
			return false
		}
	}
	return true
}

// Replace puts the agent's fd in the place of all descriptors of one open file, with their flags and epoll registrations.
func (s *Session) Replace(holders []carry.File, fd int) error {
	watches, err := s.watches(holders)
	if err != nil {
		return err
	}
	for i, f := range holders {
		t, err := s.Task(f.Process.PID)
		if err != nil {
			return err
		}
		info, err := f.Info()
		if err != nil {
			return err
		}
		flags, _ := strconv.ParseInt(proc.Field(info, "flags"), 8, 32)
		dup := func() error {
			from := func(fd int) error { return t.Do(unix.SYS_DUP3, fd, f.FD, int(flags)&unix.O_CLOEXEC) }
			if i > 0 && holders[i-1].Process == f.Process {
				return from(holders[i-1].FD)
			}
			return t.Lend(fd, from)
		}
		if i == 0 && flags&unix.O_ASYNC != 0 {
			err = keepingSignals(t, f.FD, int(flags), dup)
		} else {
			err = errors.Join(dup(), unix.SetNonblock(fd, flags&unix.O_NONBLOCK != 0))
		}
		if err != nil {
			return err
		}
	}
	for _, w := range watches {
		if !w.current(holders) {
			continue
		}
		event := unix.EpollEvent{Events: w.events, Fd: int32(w.data), Pad: int32(w.data >> 32)}
		t, err := s.Task(w.epoll.PID)
		if err == nil {
			err = t.Do(unix.SYS_EPOLL_CTL, w.epoll.FD, unix.EPOLL_CTL_ADD, w.fd, Bytes(&event))
		}
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return nil
}

// keepingSignals keeps the settings for signal-driven I/O of a descriptor across its replacement.
func keepingSignals(t *Task, fd, flags int, replace func() error) error {
	const getOwnerUIDs = 17
	owner := make([]byte, 8)
	var uids [2]uint32 // real and effective, which decide whom the signal may reach
	signal, err := t.Call(unix.SYS_FCNTL, fd, unix.F_GETSIG)
	err = errors.Join(err, t.Do(unix.SYS_FCNTL, fd, getOwnerUIDs, Bytes(&uids)))
	return errors.Join(err,
		t.Do(unix.SYS_FCNTL, fd, unix.F_GETOWN_EX, owner),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETFL, flags&^unix.O_ASYNC), // or closing its peer would raise the signal
		replace(),
		t.Become(Identity{UID: int(uids[1])}),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETOWN_EX, owner),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETSIG, signal),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETFL, flags))
}
