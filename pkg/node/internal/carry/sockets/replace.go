package sockets

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// users is everything that refers to the container's unix sockets.
type users struct {
	sockets  map[carry.Ref]*carry.Socket
	watches  map[uint64][]watch // by inode
	inFlight map[string]bool    // by link: sent with SCM_RIGHTS, and not yet received
}

// watch is a registration with an epoll instance.
type watch struct {
	epoll  carry.Ref
	fd     int
	events uint32
	data   uint64
}

func findUsers(g *carry.Guest) (users, error) {
	u := users{map[carry.Ref]*carry.Socket{}, map[uint64][]watch{}, map[string]bool{}}
	var sockfs unix.Stat_t
	err := g.EachSocket(isUnix, func(s *carry.Socket, fd int) error {
		u.sockets[s.Ref()] = s
		if err := unix.Fstat(fd, &sockfs); err != nil || !queued(fd, unix.SIOCINQ) {
			return err
		}
		return peek(fd, s.Type, func(m message) error {
			for _, fd := range m.rights() {
				link, _ := os.Readlink(carry.OwnPath(fd))
				u.inFlight[link] = true
			}
			return nil
		})
	})
	return u, errors.Join(err, g.EachFile("anon_inode:[eventpoll]", func(f carry.File) error {
		info, err := f.Info()
		for line := range strings.Lines(info) {
			w := watch{epoll: f.Ref()}
			var offset, inode, device uint64
			_, err := fmt.Sscanf(line, "tfd: %d events: %x data: %x pos:%d ino:%x sdev:%x", &w.fd, &w.events, &w.data, &offset, &inode, &device)
			if err == nil && device == uint64(unix.Minor(sockfs.Dev)) {
				u.watches[inode] = append(u.watches[inode], w)
			}
		}
		return err
	}))
}

// replace puts a new connection in the place of the one that CRIU has restored. It leaves one alone that has a reference which
// cannot be replaced; the inventory then tells whether a user has changed.
func (u users) replace(d dialer, c connection) (err error) {
	var old [2]*carry.Socket
	for i, e := range c.Ends {
		if old[i] = u.sockets[e.Ref]; e.open() && (old[i] == nil || !u.replaceable(old[i])) {
			return nil
		}
	}
	var from [2]int // kept open until both are replaced: closing one would signal the owner of the other
	for i, s := range old {
		if s != nil {
			if from[i], err = s.Process.Dup(s.FD); err != nil {
				return err
			}
			defer unix.Close(from[i])
		}
	}
	fds, err := d.dial(c)
	if err != nil {
		return err
	}
	defer unix.Close(fds[0])
	defer unix.Close(fds[1])
	for _, step := range []func(i, from int) error{
		func(i, from int) error { return copyQueue(from, fds[1-i], c.Type) },
		func(i, from int) error { return copyState(from, fds[i], c.Ends[i].Shutdown) },
		func(i, _ int) error { return u.install(d.session, old[i], fds[i]) },
	} {
		for i, s := range old {
			if s != nil && err == nil {
				err = step(i, from[i])
			}
		}
	}
	return err
}

// current tells whether the process with the epoll instance has the socket under the registered number.
func (w watch) current(s *carry.Socket) bool {
	return slices.ContainsFunc(s.Holders, func(f carry.File) bool { return f.Ref() == carry.Ref{PID: w.epoll.PID, FD: w.fd} })
}

func (u users) replaceable(s *carry.Socket) bool {
	all := u.watches[s.Inode]
	for _, w := range all { // an instance that several processes share is listed for each
		if !slices.ContainsFunc(all, func(o watch) bool { return o.fd == w.fd && o.data == w.data && o.current(s) }) {
			return false
		}
	}
	return !u.inFlight[s.Link]
}

// copyQueue sends what waits in from through sender.
func copyQueue(from, sender, typ int) error {
	if carry.Poll(from, 0)&unix.POLLIN == 0 {
		return nil
	}
	if err := unix.SetsockoptInt(sender, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 1<<29); err != nil {
		return err
	}
	// Not by peeking, which in a stream repeats descriptors. After a failure nobody needs the old socket.
	buf, oob := make([]byte, 64<<10), make([]byte, 2048)
	for {
		if size, _ := unix.IoctlGetUint32(from, unix.SIOCINQ); int(size) > len(buf) {
			buf = make([]byte, size)
		}
		n, oobn, _, _, err := unix.Recvmsg(from, buf, oob, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
		if err == unix.EAGAIN || err == nil && n == 0 && typ != unix.SOCK_DGRAM && !queued(from, unix.SIOCINQ) {
			return nil
		}
		if err != nil {
			return err
		}
		var m message
		var rights []byte
		if m.control, err = unix.ParseSocketControlMessage(oob[:oobn]); err != nil {
			return err
		}
		if fds := m.rights(); len(fds) > 0 {
			rights = unix.UnixRights(fds...)
		}
		sent, err := unix.SendmsgN(sender, buf[:n], rights, nil, unix.MSG_DONTWAIT)
		if m.closeRights(); err != nil || sent < n {
			return errors.Join(errors.New("its unread data cannot be queued"), err)
		}
	}
}

// copyState copies what CRIU has restored of a socket.
func copyState(from, to int, shutdown byte) (err error) {
	for get, set := range map[int]int{unix.SO_SNDBUF: unix.SO_SNDBUFFORCE, unix.SO_RCVBUF: unix.SO_RCVBUFFORCE} {
		size, failed := unix.GetsockoptInt(from, unix.SOL_SOCKET, get)
		err = errors.Join(err, failed, unix.SetsockoptInt(to, unix.SOL_SOCKET, set, size/2))
	}
	for _, name := range []int{
		unix.SO_BUF_LOCK, unix.SO_SNDTIMEO, unix.SO_RCVTIMEO, unix.SO_RCVLOWAT, unix.SO_PASSCRED, unix.SO_PASSSEC, unix.SO_LINGER,
		unix.SO_KEEPALIVE, unix.SO_REUSEADDR, unix.SO_OOBINLINE, unix.SO_MARK,
	} {
		if value, unknown := carry.GetOption(from, unix.SOL_SOCKET, name, make([]byte, 16)); unknown == nil {
			err = errors.Join(err, carry.SetOption(to, unix.SOL_SOCKET, name, value))
		}
	}
	if shutdown != 0 {
		err = errors.Join(err, unix.Shutdown(to, int(shutdown)-1))
	}
	return err
}

// install gives every user of old the agent's socket fd instead.
func (u users) install(session *inject.Session, old *carry.Socket, fd int) error {
	for i, f := range old.Holders {
		t, err := session.Task(f.Process.PID)
		if err != nil {
			return err
		}
		info, err := f.Info()
		if err != nil {
			return err
		}
		flags, _ := strconv.ParseInt(carry.Field(info, "flags"), 8, 32)
		dup := func() error {
			return t.Lend(fd, func(fd int) error { return t.Do(unix.SYS_DUP3, fd, f.FD, int(flags)&unix.O_CLOEXEC) })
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
	for _, w := range u.watches[old.Inode] {
		if !w.current(old) {
			continue
		}
		event := unix.EpollEvent{Events: w.events, Fd: int32(w.data), Pad: int32(w.data >> 32)}
		t, err := session.Task(w.epoll.PID)
		if err == nil {
			err = t.Do(unix.SYS_EPOLL_CTL, w.epoll.FD, unix.EPOLL_CTL_ADD, w.fd, inject.Bytes(&event))
		}
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return nil
}

// keepingSignals keeps the settings for signal-driven I/O of a descriptor across its replacement.
func keepingSignals(t *inject.Task, fd, flags int, replace func() error) error {
	const getOwnerUIDs = 17
	owner := make([]byte, 8)
	var uids [2]uint32 // real and effective, which decide whom the signal may reach
	signal, err := t.Call(unix.SYS_FCNTL, fd, unix.F_GETSIG)
	err = errors.Join(err, t.Do(unix.SYS_FCNTL, fd, getOwnerUIDs, inject.Bytes(&uids)))
	return errors.Join(err,
		t.Do(unix.SYS_FCNTL, fd, unix.F_GETOWN_EX, owner),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETFL, flags&^unix.O_ASYNC), // or closing its peer would raise the signal
		replace(),
		t.Become(inject.Identity{UID: int(uids[1])}),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETOWN_EX, owner),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETSIG, signal),
		t.Do(unix.SYS_FCNTL, fd, unix.F_SETFL, flags))
}
