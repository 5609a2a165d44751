package sockets

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// users is everything that refers to the container's unix sockets.
type users struct {
	sockets  map[carry.Ref]*carry.Socket
	inFlight map[string]bool // by link: sent with SCM_RIGHTS, and not yet received
}

func findUsers(g *carry.Guest) (users, error) {
	u := users{map[carry.Ref]*carry.Socket{}, map[string]bool{}}
	err := g.EachSocket(isUnix, func(s *carry.Socket, fd int) error {
		u.sockets[s.Ref()] = s
		if !queued(fd, unix.SIOCINQ) {
			return nil
		}
		return peek(fd, s.Type, func(m message) error {
			for _, fd := range m.rights() {
				link, _ := os.Readlink(carry.OwnPath(fd))
				u.inFlight[link] = true
			}
			return nil
		})
	})
	return u, err
}

// replace puts a new connection in the place of the one that CRIU has restored. It leaves one alone that has a reference which
// cannot be replaced; the inventory then tells whether a user has changed.
func (u users) replace(d dialer, c connection) (err error) {
	var old [2]*carry.Socket
	for i, e := range c.Ends {
		if old[i] = u.sockets[e.Ref]; e.open() && (old[i] == nil || u.inFlight[old[i].Link] || !d.session.Replaceable(old[i].Holders)) {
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
		func(i, _ int) (err error) {
			if c.Ends[i].Alone {
				err = disconnect(fds[i])
			} else if c.Ends[i].Reset && !c.Ends[1-i].open() {
				_, err = unix.Write(fds[i], []byte{0})
			}
			return err
		},
		func(i, from int) error { return copyState(from, fds[i], c.Ends[i].Shutdown) },
		func(i, _ int) error { return d.session.Replace(old[i].Holders, fds[i]) },
	} {
		for i, s := range old {
			if s != nil && err == nil {
				err = step(i, from[i])
			}
		}
	}
	return err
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
		unix.SO_KEEPALIVE, unix.SO_REUSEADDR, unix.SO_OOBINLINE, unix.SO_MARK, unix.SO_BROADCAST, unix.SO_DONTROUTE, unix.SO_NO_CHECK,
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
