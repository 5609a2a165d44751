package sockets

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// dialer creates unix connections with chosen credentials.
type dialer struct {
	guest     *carry.Guest
	session   *inject.Session
	listeners []end
}

func (d dialer) as(c credentials) (*inject.Task, error) {
	t, err := d.session.Task(c.PID)
	if err != nil {
		return nil, err
	}
	return t, t.Become(c.Identity)
}

// listen also updates the credentials of a socket that listens already.
func (d dialer) listen(fd int, c credentials, backlog int) error {
	t, err := d.as(c)
	if err != nil {
		return err
	}
	return t.Lend(fd, func(fd int) error { return t.Do(unix.SYS_LISTEN, fd, backlog) })
}

// dial returns the agent's descriptors of a new connection like c.
func (d dialer) dial(c connection) (fds [2]int, err error) {
	accepted, dialed := c.Ends[0], c.Ends[1]
	client, server := accepted.Peer.or(dialed, accepted), dialed.Peer.or(accepted, dialed)
	if accepted.Name == "" && accepted.Peer == dialed.Peer {
		return d.socketpair(c.Type, client)
	}
	for _, l := range d.listeners {
		if l.Name != accepted.Name || l.Peer != dialed.Peer && dialed.open() {
			continue
		}
		err := d.guest.With(l.Ref, func(fd int) (err error) {
			fds, err = d.connect(c, fd, client)
			return err
		})
		if err == nil {
			return fds, nil
		}
	}
	// The listener is gone, or out of the client's reach. The connection gets an automatic name instead.
	listener, err := d.guest.Socket(unix.AF_UNIX, c.Type, 0)
	if err != nil {
		return fds, err
	}
	defer unix.Close(listener)
	if err := errors.Join(unix.Bind(listener, &unix.SockaddrUnix{}), d.listen(listener, server, 1)); err != nil {
		return fds, err
	}
	return d.connect(c, listener, client)
}

func (d dialer) socketpair(typ int, creator credentials) (fds [2]int, err error) {
	t, err := d.as(creator)
	if err != nil {
		return fds, err
	}
	if fds, err = t.Socketpair(typ); err != nil {
		return fds, err
	}
	if fds[0], err = t.Take(fds[0]); err != nil {
		return fds, err
	}
	if fds[1], err = t.Take(fds[1]); err != nil {
		unix.Close(fds[0])
	}
	return fds, err
}

func abstract(name string) bool { return strings.HasPrefix(name, "\x00") }

func (d dialer) connect(c connection, listener int, client credentials) (fds [2]int, err error) {
	t, err := d.as(client)
	if err != nil {
		return fds, err
	}
	name := unixName(listener)
	if !abstract(name) {
		var file unix.Stat_t
		if name, file, err = socketFile(listener); err != nil {
			return fds, err
		}
		if seen, err := t.Lstat(name); err != nil || seen.Dev != file.Dev || seen.Ino != file.Ino {
			return fds, errors.New("the client does not see the listener")
		}
	}
	fd, err := t.Call(unix.SYS_SOCKET, unix.AF_UNIX, c.Type|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fds, err
	}
	address := append(native.AppendUint16(nil, unix.AF_UNIX), name...)
	failed := t.Do(unix.SYS_CONNECT, fd, address, len(address))
	if fds[1], err = t.Take(fd); err != nil {
		return fds, err
	}
	if err = failed; err == nil && carry.Poll(listener, 0)&unix.POLLIN == 0 {
		err = errors.New("the connection has not reached the listener")
	}
	if err == nil {
		fds[0], _, err = unix.Accept4(listener, unix.SOCK_CLOEXEC)
	}
	if err != nil {
		unix.Close(fds[1])
	} else if own := c.Ends[1].Name; abstract(own) {
		_ = unix.Bind(fds[1], &unix.SockaddrUnix{Name: "@" + own[1:]}) // fails if an automatic name has taken it
	}
	return fds, err
}
