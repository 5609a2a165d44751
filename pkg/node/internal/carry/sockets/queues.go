// Package sockets has the units for what CRIU drops of open sockets.
package sockets

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

var native = binary.NativeEndian

// Queues is the unit for unread messages. It carries those of UDP, and waits for those that CRIU cannot dump.
type Queues struct{ Datagrams []datagram }

type datagram struct {
	Flow   packet.Flow
	Data   []byte
	Header packet.Header
}

// Name implements [carry.Unit].
func (*Queues) Name() string { return "socket-queues" }

func isUDP(s *carry.Socket) bool {
	return s.IP() && s.Type == unix.SOCK_DGRAM && s.Protocol == unix.IPPROTO_UDP
}

func isUnix(s *carry.Socket) bool { return s.Family == unix.AF_UNIX }

func enabled(fd, level, name int) bool {
	v, err := unix.GetsockoptInt(fd, level, name)
	return err == nil && v != 0
}

func queued(fd int, request uint) bool {
	n, err := unix.IoctlGetUint32(fd, request)
	return err == nil && n > 0
}

// Busy implements [carry.Waiter].
func (*Queues) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	suspect := func(s *carry.Socket) bool { return !isUnix(s) || s.Events&(unix.POLLIN|unix.POLLPRI|unix.POLLERR) != 0 }
	err = g.EachSocket(suspect, func(s *carry.Socket, fd int) error {
		reason, err := undumpable(g, s, fd)
		if reason != "" {
			reason = fmt.Sprintf("%s (descriptor %d)", reason, s.FD)
			found = append(found, s.Process.Blocker("socket-busy", reason, "try again when it has caught up, or "+carry.RestartRemedy))
		}
		return err
	})
	return found, err
}

func undumpable(g *carry.Guest, s *carry.Socket, fd int) (string, error) {
	if s.Type == unix.SOCK_STREAM && s.Events&unix.POLLPRI != 0 && (s.Events&unix.POLLERR == 0 || isUnix(s)) {
		return "has unread urgent data", nil
	}
	if isUnix(s) {
		return unreadInUnix(g, s, fd)
	}
	failed := s.Events&unix.POLLERR != 0
	if s.Family == unix.AF_NETLINK && (failed || s.Events&unix.POLLIN != 0) {
		return "has unread netlink messages", nil
	}
	if s.Family == unix.AF_NETLINK || s.TCP() && !failed {
		return "", nil
	}
	inside, _ := kernel.SocketOf(fd) // without it, every error but that of an ended connection waits
	switch {
	case failed && (inside.Number(kernel.ErrorQueue) > 0 || s.TCP() && s.Events&unix.POLLHUP == 0):
		return "has unread timestamps, notices or errors in the error queue of a socket", nil
	case s.TCP():
	case isUDP(s) && enabled(fd, unix.SOL_UDP, unix.UDP_CORK):
		return "has a corked UDP socket", nil
	case inside.Number(kernel.SendQueue) > 0:
		return "has not finished a datagram (MSG_MORE)", nil
	case failed && reportFor(s, fd) == nil:
		return "has not fetched the error of a socket", nil
	}
	return "", nil
}

// readsEnd tells whether a socket was shut down for reading.
func readsEnd(fd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n > 0
}

// withOption runs f while a socket option has another value.
func withOption(fd, level, name, value int, f func() error) error {
	old, err := unix.GetsockoptInt(fd, level, name)
	if err == nil {
		err = unix.SetsockoptInt(fd, level, name, value)
	}
	if err != nil {
		return err
	}
	return errors.Join(f(), unix.SetsockoptInt(fd, level, name, old))
}

// message is one that waits in a socket.
type message struct {
	from    unix.Sockaddr
	data    []byte
	control []unix.SocketControlMessage
}

// peek visits the unread messages of a socket and leaves them there. Nobody else may use the socket meanwhile.
func peek(fd, typ int, visit func(message) error) error {
	return withOption(fd, unix.SOL_SOCKET, unix.SO_PEEK_OFF, 0, func() error {
		buf, oob := make([]byte, 64<<10), make([]byte, 2048)
		var m message
		for {
			n, oobn, flags, from, err := unix.Recvmsg(fd, buf, oob, unix.MSG_PEEK|unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
			if err == unix.EAGAIN || err == nil && n == 0 && typ != unix.SOCK_DGRAM {
				return nil
			}
			if err != nil {
				return fmt.Errorf("peek: %w", err)
			}
			m.closeRights() // each part of a long message repeats them
			m.from, m.data = from, append(m.data, buf[:n]...)
			m.control, err = unix.ParseSocketControlMessage(bytes.Clone(oob[:oobn]))
			if err == nil && flags&unix.MSG_TRUNC == 0 {
				err = visit(m)
				m.closeRights()
				m = message{}
			}
			if err != nil {
				return err
			}
		}
	})
}

func (m message) rights() (fds []int) {
	for _, c := range m.control {
		some, _ := unix.ParseUnixRights(&c) // none if it is of another type
		fds = append(fds, some...)
	}
	return fds
}

func (m message) closeRights() {
	for _, fd := range m.rights() {
		unix.Close(fd)
	}
}

// Frozen copies the unread unicast datagrams. A socket with an error has none, or it would be busy.
func (u *Queues) Frozen(g *carry.Guest) error {
	return g.EachSocket(func(s *carry.Socket) bool { return isUDP(s) && s.Events == unix.POLLIN }, func(s *carry.Socket, fd int) error {
		read := func() error { return peek(fd, s.Type, u.add) }
		asked := [][2]int{{unix.SOL_IP, unix.IP_RECVORIGDSTADDR}, {unix.SOL_IP, unix.IP_RECVTTL}, {unix.SOL_IP, unix.IP_RECVTOS}}
		if s.Family == unix.AF_INET6 {
			asked = append(asked, [2]int{unix.SOL_IPV6, unix.IPV6_RECVORIGDSTADDR}, [2]int{unix.SOL_IPV6, unix.IPV6_RECVHOPLIMIT}, [2]int{unix.SOL_IPV6, ipv6FlowInfo})
		}
		for _, o := range asked {
			inner := read
			read = func() error { return withOption(fd, o[0], o[1], 1, inner) }
		}
		return read()
	})
}

func (u *Queues) add(m message) error {
	d, size := datagram{Flow: packet.Flow{Peer: packet.AddrPort(m.from)}}, len(m.data)
	for _, c := range m.control {
		switch [2]int32{c.Header.Level, c.Header.Type} {
		case [2]int32{unix.SOL_IP, unix.IP_TTL}, [2]int32{unix.SOL_IPV6, unix.IPV6_HOPLIMIT}:
			d.Header.Hops = byte(native.Uint32(c.Data))
		case [2]int32{unix.SOL_IP, unix.IP_TOS}:
			d.Header.Class = c.Data[0]
		case [2]int32{unix.SOL_IPV6, ipv6FlowInfo}:
			info := binary.BigEndian.Uint32(c.Data)
			d.Header.Class, d.Header.Label = byte(info>>20), info&0xfffff
		case [2]int32{unix.SOL_UDP, unix.UDP_GRO}: // it is several
			size = int(native.Uint32(c.Data))
		default:
			if to, other := unix.ParseOrigDstAddr(&c); other == nil {
				d.Flow.Local = packet.AddrPort(to)
			}
		}
	}
	if local := d.Flow.Local.Addr(); !local.IsGlobalUnicast() && !local.IsLoopback() && !(local.Unmap().Is4() && local.IsLinkLocalUnicast()) {
		return nil
	}
	for at := 0; at == 0 || at < len(m.data); at += max(size, 1) {
		d.Data = m.data[at:min(at+size, len(m.data))]
		u.Datagrams = append(u.Datagrams, d)
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Queues) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage == carry.Restored {
		for _, d := range u.Datagrams {
			_ = d.Flow.SendUDP(g, d.Header, d.Data) // fails for a broadcast, which is then lost as UDP allows
		}
	}
	return nil
}
