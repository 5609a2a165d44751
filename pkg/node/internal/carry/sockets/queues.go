// Package sockets has the units for what CRIU drops of open sockets.
package sockets

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

var native = binary.NativeEndian

// Queues is the unit for unread messages. It carries those of UDP, and waits for those that CRIU cannot dump.
type Queues struct{ Datagrams []datagram }

type datagram struct {
	Flow packet.Flow
	Data []byte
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
	suspect := func(s *carry.Socket) bool {
		return isUDP(s) || s.Events&unix.POLLPRI != 0 || !s.IP() && s.Events&(unix.POLLIN|unix.POLLERR) != 0
	}
	err = g.EachSocket(suspect, func(s *carry.Socket, fd int) error {
		if reason := undumpable(g, s, fd); reason != "" && (!g.CRIUHas("parked-descriptor") || !parksNamespace(s, fd)) {
			reason = fmt.Sprintf("%s (descriptor %d)", reason, s.FD)
			found = append(found, s.Process.Blocker("socket-busy", reason, "try again when it has caught up, or "+carry.RestartRemedy))
		}
		return nil
	})
	return found, err
}

// CarriedInFlight tells whether CRIU carries a unix socket that no process holds, with what waits in it. Its peer must not be closed.
func CarriedInFlight(g *carry.Guest, fd int) bool {
	s := &carry.Socket{Kind: carry.Kind{Family: unix.AF_UNIX}, Events: carry.Poll(fd, 0)}
	s.Type, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE) // each socket has one
	if _, unconnected := unix.Getpeername(fd); unconnected == nil {
		type key struct{}
		var st unix.Stat_t
		peers, err := carry.Snapshot(g, key{}, func() (map[uint64]uint64, error) { return unixPeers(g) })
		if s.Events&unix.POLLHUP != 0 || s.Type == unix.SOCK_DGRAM && (err != nil || unix.Fstat(fd, &st) != nil || peers[st.Ino] == 0) {
			return false
		}
	}
	return s.Events&(unix.POLLIN|unix.POLLPRI|unix.POLLERR) == 0 || undumpable(g, s, fd) == ""
}

func undumpable(g *carry.Guest, s *carry.Socket, fd int) string {
	switch {
	case s.Family == unix.AF_NETLINK:
		return "has unread netlink messages"
	case s.Type == unix.SOCK_STREAM && s.Events&unix.POLLPRI != 0:
		return "has unread urgent data"
	case isUDP(s) && enabled(fd, unix.SOL_UDP, unix.UDP_CORK):
		return "has a corked UDP socket"
	case !isUnix(s):
	case enabled(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN):
		return fmt.Sprintf("has not accepted a connection on the unix socket %q", unixName(fd))
	case !queued(fd, unix.SIOCINQ):
		if s.Type != unix.SOCK_STREAM && s.Events == unix.POLLIN && !readsEnd(fd) { // CRIU would drop it, and all that follows
			return fmt.Sprintf("has an unread empty message on the unix socket %q", unixName(fd))
		}
	case s.Events&unix.POLLERR != 0 && (s.Type != unix.SOCK_STREAM || !g.CRIUHas("unix-queues")): // reading the data would fetch the error
		return fmt.Sprintf("has unread messages and an error on the unix socket %q", unixName(fd))
	case slices.ContainsFunc([]int{unix.SO_PASSCRED, unix.SO_PASSPIDFD, unix.SO_TIMESTAMP, unix.SO_TIMESTAMPNS}, func(name int) bool {
		return enabled(fd, unix.SOL_SOCKET, name)
	}):
		return fmt.Sprintf("has unread messages with credentials or timestamps on the unix socket %q", unixName(fd))
	case s.Type == unix.SOCK_SEQPACKET && readsEnd(fd):
		if n, _, err := unix.Recvfrom(fd, nil, unix.MSG_PEEK|unix.MSG_TRUNC|unix.MSG_DONTWAIT); n == 0 && err == nil { // CRIU takes it for the end
			return fmt.Sprintf("has an unread empty message on the unix socket %q", unixName(fd))
		}
	case s.Type == unix.SOCK_DGRAM:
		_, from, _ := unix.Recvfrom(fd, nil, unix.MSG_PEEK|unix.MSG_DONTWAIT)
		if sender, ok := from.(*unix.SockaddrUnix); ok && len(sender.Name) > 1 { // CRIU would drop the return address
			return fmt.Sprintf("has an unread request on the unix socket %q", unixName(fd))
		}
	}
	return ""
}

// parksNamespace tells whether a socket's first message is empty and carries a namespace. systemd keeps that of a service so.
func parksNamespace(s *carry.Socket, fd int) bool {
	if !isUnix(s) || s.Type != unix.SOCK_DGRAM || queued(fd, unix.SIOCINQ) {
		return false
	}
	oob := make([]byte, unix.CmsgSpace(4))
	_, n, flags, from, err := unix.Recvmsg(fd, make([]byte, 1), oob, unix.MSG_PEEK|unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return false
	}
	var m message
	m.control, _ = unix.ParseSocketControlMessage(oob[:n]) // none if it is cut
	defer m.closeRights()
	if sender, ok := from.(*unix.SockaddrUnix); len(m.control) != 1 || flags&unix.MSG_CTRUNC != 0 || ok && len(sender.Name) > 1 {
		return false
	}
	var fs unix.Statfs_t
	rights, _ := unix.ParseUnixRights(&m.control[0])
	return len(rights) == 1 && unix.Fstatfs(rights[0], &fs) == nil && fs.Type == unix.NSFS_MAGIC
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

// Frozen copies the unread unicast datagrams. A socket with a pending error is skipped, since reading would clear it.
func (u *Queues) Frozen(g *carry.Guest) error {
	return g.EachSocket(func(s *carry.Socket) bool { return isUDP(s) && s.Events == unix.POLLIN }, func(s *carry.Socket, fd int) error {
		read := func() error {
			return withOption(fd, unix.SOL_IP, unix.IP_RECVORIGDSTADDR, 1, func() error { return peek(fd, s.Type, u.add) })
		}
		if s.Family == unix.AF_INET6 {
			return withOption(fd, unix.SOL_IPV6, unix.IPV6_RECVORIGDSTADDR, 1, read)
		}
		return read()
	})
}

func (u *Queues) add(m message) error {
	for _, c := range m.control {
		to, _ := unix.ParseOrigDstAddr(&c)
		if local := packet.AddrPort(to); local.Addr().IsGlobalUnicast() || local.Addr().IsLoopback() {
			u.Datagrams = append(u.Datagrams, datagram{packet.Flow{Local: local, Peer: packet.AddrPort(m.from)}, m.data})
			break
		}
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Queues) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage == carry.Restored {
		for _, d := range u.Datagrams {
			_ = d.Flow.SendUDP(g, d.Data) // fails for a broadcast, which is then lost as UDP allows
		}
	}
	return nil
}
