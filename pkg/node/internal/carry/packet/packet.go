// Package packet hands packets to a container's own network stack, as if they came from its peers, and reads its answers.
// That is the only access to queues that no descriptor leads to. The packets go over the container's loopback device.
package packet

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

var be = binary.BigEndian

// Flow is the addresses of a connection, as the container sees it. IPv4 addresses are never mapped into IPv6.
type Flow struct{ Local, Peer netip.AddrPort }

func (f Flow) String() string { return f.Local.String() + " with " + f.Peer.String() }

// Family is AF_INET or AF_INET6.
func (f Flow) Family() int {
	if f.Local.Addr().Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// Sockaddr converts an address for system calls.
func Sockaddr(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}

// AddrPort is the inverse of Sockaddr.
func AddrPort(sa unix.Sockaddr) netip.AddrPort {
	switch a := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}

// Endpoint decodes an address and a port in network byte order.
func Endpoint(address, port []byte) netip.AddrPort {
	a, _ := netip.AddrFromSlice(address)
	return netip.AddrPortFrom(a.Unmap(), be.Uint16(port))
}

// TCP's flags.
const (
	FIN = 0x01
	SYN = 0x02
	RST = 0x04
	ACK = 0x10
)

const (
	ipv4Len = 20
	ipv6Len = 40
	tcpLen  = 20
	udpLen  = 8
)

// Segment is a TCP segment.
type Segment struct {
	Seq, Ack uint32
	Flags    byte
	Window   uint16
	Options  []byte // a multiple of 4 bytes
	Data     []byte
}

// Timestamp returns the sender's clock, if the segment has the option where Linux puts it.
func (s Segment) Timestamp() (uint32, bool) {
	const nopNopTimestamp = 0x0101080a
	if len(s.Options) < 12 || be.Uint32(s.Options) != nopNopTimestamp {
		return 0, false
	}
	return be.Uint32(s.Options[4:]), true
}

func (f Flow) tcp(s Segment) []byte {
	h := make([]byte, tcpLen)
	be.PutUint32(h[4:], s.Seq)
	be.PutUint32(h[8:], s.Ack)
	h[12], h[13] = byte((tcpLen+len(s.Options))/4<<4), s.Flags
	be.PutUint16(h[14:], s.Window)
	return f.incoming(unix.IPPROTO_TCP, slices.Concat(h, s.Options, s.Data), 16)
}

func (f Flow) udp(data []byte) []byte {
	h := make([]byte, udpLen)
	be.PutUint16(h[4:], uint16(udpLen+len(data)))
	return f.incoming(unix.IPPROTO_UDP, append(h, data...), 6)
}

// Header is what a receiver can ask of a datagram's IP header. Without Hops it has the most.
type Header struct {
	Hops, Class byte
	Label       uint32 // of IPv6
}

func (h Header) put(packet []byte) []byte {
	hops := &packet[8]
	if packet[0]>>4 == 4 {
		packet[1] = h.Class
	} else {
		hops = &packet[7]
		be.PutUint32(packet, 6<<28|uint32(h.Class)<<20|h.Label)
	}
	*hops = cmp.Or(h.Hops, *hops)
	return packet
}

func (f Flow) unreachable(code byte) []byte {
	sent := Flow{Local: f.Peer, Peer: f.Local}.udp(nil)
	if f.Family() == unix.AF_INET {
		message := append([]byte{3, code, 0, 0, 0, 0, 0, 0}, sent...)
		be.PutUint16(message[2:], checksum(0, message))
		return f.wrap(unix.IPPROTO_ICMP, message)
	}
	return f.sealed(unix.IPPROTO_ICMPV6, append([]byte{1, code, 0, 0, 0, 0, 0, 0}, sent...), 2)
}

func checksum(sum uint64, data []byte) uint16 {
	for i, b := range data {
		sum += uint64(b) << (8 * (1 - i%2))
	}
	return ^uint16(sum % 0xffff)
}

// incoming fills in the ports and the checksum, and prepends the IP header. The kernel computes IPv4's checksum.
func (f Flow) incoming(protocol byte, payload []byte, checksumAt int) []byte {
	be.PutUint16(payload, f.Peer.Port())
	be.PutUint16(payload[2:], f.Local.Port())
	return f.sealed(protocol, payload, checksumAt)
}

func (f Flow) addresses() []byte { return append(f.Peer.Addr().AsSlice(), f.Local.Addr().AsSlice()...) }

func (f Flow) sealed(protocol byte, payload []byte, checksumAt int) []byte {
	be.PutUint16(payload[checksumAt:], checksum(uint64(protocol)+uint64(len(payload)), append(f.addresses(), payload...)))
	return f.wrap(protocol, payload)
}

func (f Flow) wrap(protocol byte, payload []byte) []byte {
	const ttl = 255
	addresses := f.addresses()
	if f.Family() == unix.AF_INET {
		return slices.Concat(be.AppendUint16([]byte{0x45, 0}, uint16(ipv4Len+len(payload))), []byte{0, 0, 0, 0, ttl, protocol, 0, 0}, addresses, payload)
	}
	return slices.Concat(be.AppendUint16([]byte{0x60, 0, 0, 0}, uint16(len(payload))), []byte{protocol, ttl}, addresses, payload)
}

// parse decodes a TCP packet that the container has sent.
func parse(p []byte) (f Flow, s Segment, ok bool) {
	var from, to, tcp []byte
	switch {
	case len(p) < ipv4Len+tcpLen:
	case p[0]>>4 == 4 && p[9] == unix.IPPROTO_TCP:
		from, to, tcp = p[12:16], p[16:20], p[min(int(p[0]&0xf)*4, len(p)):]
	case p[0]>>4 == 6 && p[6] == unix.IPPROTO_TCP:
		from, to, tcp = p[8:24], p[24:40], p[ipv6Len:]
	}
	if len(tcp) < tcpLen {
		return f, s, false
	}
	end := int(tcp[12]>>4) * 4
	if end < tcpLen || end > len(tcp) {
		return f, s, false
	}
	s = Segment{be.Uint32(tcp[4:]), be.Uint32(tcp[8:]), tcp[13], be.Uint16(tcp[14:]), tcp[tcpLen:end], tcp[end:]}
	return Flow{Endpoint(from, tcp), Endpoint(to, tcp[2:])}, s, true
}
