package sockets

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// States is the unit that refuses sockets of a known kind in a state that cannot be made again.
type States struct{}

// Name implements [carry.Unit].
func (*States) Name() string { return "socket-states" }

const endIt = "end it, or " + carry.RestartRemedy

// Detect implements [carry.Detector].
func (*States) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	l, err := newLook(g)
	if err != nil {
		return nil, err
	}
	own, err := g.Descendants()
	if err != nil {
		return nil, err
	}
	if found, err = unnoticed(g); err != nil {
		return nil, err
	}
	err = g.EachSocket(func(s *carry.Socket) bool { return !g.Checked(s.File) && slices.Contains(own, s.Process) }, func(s *carry.Socket, fd int) error {
		reason, err := l.judge(s, fd)
		if reason != "" {
			found = append(found, s.Process.Blocker("socket", reason, "have it close the socket, or "+carry.RestartRemedy))
		}
		return err
	})
	return found, err
}

// Save implements [carry.Saver]. CRIU itself fails on the other states.
func (*States) Save(g *carry.Guest) error { return carry.Refuse(unnoticed(g)) }

// unnoticed finds the states that CRIU would drop without a word.
func unnoticed(g *carry.Guest) ([]cluster.Blocker, error) {
	packets, err := packetSockets(g)
	if err != nil {
		return nil, err
	}
	ports, err := sharedPorts(g)
	return append(packets, ports...), err
}

// look is what the sockets are compared with.
type look struct {
	guest     *carry.Guest
	namespace []byte
	peers     map[uint64]uint64
	held      map[uint64]bool
	inFlight  bool // a socket that is not held may be in a message
	routes    map[route]error
}

// route is what CRIU needs to connect a socket.
type route struct {
	from, to  netip.Addr
	anyLocal  bool // from may be bound although it is gone
	broadcast bool
}

func namespaceOf(fd int) []byte {
	cookie, _ := carry.GetOption(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE, make([]byte, 8)) // before Linux 5.14 all are alike
	return cookie
}

func newLook(g *carry.Guest) (*look, error) {
	fd, err := g.Socket(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	all, err := g.Sockets()
	if err != nil {
		return nil, err
	}
	l := &look{guest: g, namespace: namespaceOf(fd), held: map[uint64]bool{0: true}, routes: map[route]error{}}
	for _, s := range all {
		l.held[s.Inode], l.inFlight = true, l.inFlight || holdsDescriptors(s)
	}
	l.peers, err = unixPeers(g)
	return l, err
}

func (l *look) judge(s *carry.Socket, fd int) (reason string, err error) {
	switch {
	case !bytes.Equal(namespaceOf(fd), l.namespace):
		return fmt.Sprintf("has a socket of another network namespace (descriptor %d)", s.FD), nil
	case isUnix(s) && !l.held[l.peers[s.Inode]] && !l.inFlight:
		return fmt.Sprintf("has a unix socket (inode %d) whose peer is outside the container", s.Inode), nil
	case s.Family == unix.AF_NETLINK:
		groups, _ := carry.GetOption(fd, unix.SOL_NETLINK, unix.NETLINK_LIST_MEMBERSHIPS, make([]byte, 256))
		if len(groups) > 4 && len(bytes.Trim(groups[4:], "\x00")) > 0 {
			return fmt.Sprintf("has joined a netlink group above 32 (descriptor %d)", s.FD), nil
		}
	case isPing(s.Kind), isRaw(s.Kind):
		return l.bareAddresses(s, fd)
	case s.IP():
		return l.addresses(s, fd)
	}
	return "", nil
}

// addresses tries whether a socket could be connected again.
func (l *look) addresses(s *carry.Socket, fd int) (reason string, err error) {
	size, at, width := unix.SizeofSockaddrInet4, 4, 4
	if s.Family == unix.AF_INET6 {
		size, at, width = unix.SizeofSockaddrInet6, 8, 16
	}
	raw, unconnected := carry.GetOption(fd, unix.SOL_SOCKET, unix.SO_PEERNAME, make([]byte, size)) // also during the handshake
	var state [1]byte
	if s.TCP() {
		_, _ = carry.GetOption(fd, unix.SOL_TCP, unix.TCP_INFO, state[:])
	}
	if unconnected != nil || state[0] == unix.BPF_TCP_CLOSE {
		return "", nil
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		return "", err
	}
	local, peer := packet.AddrPort(name), packet.Endpoint(raw[at:at+width], raw[2:])
	r := route{local.Addr().Unmap(), peer.Addr().Unmap(), s.Type == unix.SOCK_DGRAM, false}
	r.broadcast = enabled(fd, unix.SOL_SOCKET, unix.SO_BROADCAST) && l.guest.CRIUHas("socket-details")
	failed, tried := l.routes[r]
	if !tried {
		if failed, err = l.try(r, name, peer.Port()); err != nil {
			return "", err
		}
		l.routes[r] = failed
	}
	if failed == nil {
		return "", nil
	}
	return fmt.Sprintf("has a socket from %v to %v, whose address or route is gone (%v)", local, peer, failed), nil
}

// bareAddresses is addresses for the sockets that the agent binds, once their options are set.
func (l *look) bareAddresses(s *carry.Socket, fd int) (reason string, err error) {
	read := readRaw
	if isPing(s.Kind) {
		read = readPing
	}
	f, err := read(l.guest, s, fd)
	if err != nil || !f.Local.IsValid() {
		return "", err
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		return "", err
	}
	failed, err := l.try(route{f.Local.Addr(), f.Peer.Addr(), enabled(fd, unix.SOL_IP, unix.IP_FREEBIND), true}, name, 1)
	if failed == nil {
		return "", err
	}
	return fmt.Sprintf("has a raw or ping socket on %v, whose address or route is gone (%v)", f.Local.Addr(), failed), nil
}

// try connects a UDP socket as CRIU would, which sends nothing.
func (l *look) try(r route, local unix.Sockaddr, port uint16) (failed, err error) {
	from := packet.Sockaddr(netip.AddrPortFrom(r.from, 0))
	family := unix.AF_INET
	if six, ok := from.(*unix.SockaddrInet6); ok {
		family, six.ZoneId = unix.AF_INET6, local.(*unix.SockaddrInet6).ZoneId
	}
	fd, err := l.guest.Socket(family, unix.SOCK_DGRAM, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	if r.anyLocal {
		err = unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1)
	}
	if r.broadcast && err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BROADCAST, 1)
	}
	if failed = unix.Bind(fd, from); failed != nil || !r.to.IsValid() {
		return failed, err
	}
	return unix.Connect(fd, packet.Sockaddr(netip.AddrPortFrom(r.to, port))), err
}

// packetSockets finds those with state that CRIU restores wrongly or not at all.
func packetSockets(g *carry.Guest) (found []cluster.Blocker, err error) {
	// From linux/packet_diag.h.
	const (
		requestSize, messageSize, membershipSize = 20, 16, 44
		showMemberships, showRings, showFanout   = 2, 4, 8
		memberships, receiveRing, sendRing, fan  = 1, 2, 3, 4
	)
	all, err := g.Sockets()
	if err != nil || !slices.ContainsFunc(all, func(s *carry.Socket) bool { return s.Family == unix.AF_PACKET }) {
		return nil, err
	}
	c, err := g.Netlink(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	request := make([]byte, requestSize)
	request[0] = unix.AF_PACKET
	native.PutUint32(request[8:], showMemberships|showRings|showFanout)
	rows, err := c.Dump(nlmsg.Message{Type: unix.SOCK_DIAG_BY_FAMILY, Header: request}, messageSize)
	for _, m := range rows {
		var what string
		for entry := range slices.Chunk(m.Attrs.Get(memberships), membershipSize) {
			if len(entry) == membershipSize && native.Uint32(entry[4:]) > 1 {
				what = "a membership that was added twice"
			}
		}
		if mode := m.Attrs.Uint32(fan) >> 16 & 0xff; mode == unix.PACKET_FANOUT_CBPF || mode == unix.PACKET_FANOUT_EBPF {
			what = "a fanout program"
		}
		if m.Attrs.Get(receiveRing) != nil || m.Attrs.Get(sendRing) != nil {
			what = "a ring, as in tcpdump"
		}
		if i := slices.IndexFunc(all, func(s *carry.Socket) bool { return s.Inode == uint64(native.Uint32(m.Header[4:])) }); i >= 0 && what != "" {
			found = append(found, all[i].Process.Blocker("socket", "has a packet socket with "+what, endIt))
		}
	}
	return found, err
}
