package network

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// An address is asked for probeRounds times, probeEvery apart.
const (
	probeRounds = 3
	probeEvery  = 40 * time.Millisecond
)

// Probe asks a network which of some addresses are in use, and returns the MAC addresses that have answered. The questions have no
// source address (RFC 5227, RFC 4862), so they change nobody's neighbour table.
func (h *Host) Probe(ctx context.Context, p cluster.AddressProbe) (map[string]string, error) {
	_, s, err := h.find(p.Network, p.Bridge)
	if err != nil {
		return nil, err
	}
	device, err := net.InterfaceByName(cmp.Or(s.uplink, s.bridge))
	if err != nil || len(device.HardwareAddr) != 6 {
		return nil, fmt.Errorf("%s is not an Ethernet device of this node", cmp.Or(s.uplink, s.bridge))
	}
	answered, open := map[string]string{}, map[netip.Addr]bool{}
	for _, ip := range p.Addresses {
		if ip.IsValid() {
			open[ip] = true
		}
	}
	own, _ := net.InterfaceAddrs() // the host does not answer itself
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && open[addrOf(n.IP)] {
			answered[addrOf(n.IP).String()] = device.HardwareAddr.String()
			delete(open, addrOf(n.IP))
		}
	}
	socket, err := listenForAnswers(device.Index)
	if err != nil {
		return nil, fmt.Errorf("probe on %s: %w", device.Name, err)
	}
	defer func() { go socket.Close() }() // takes the kernel some milliseconds
	frame := make([]byte, 128)
	for round := 0; round < probeRounds && len(open) > 0 && ctx.Err() == nil; round++ {
		for ip := range open {
			if _, err := socket.Write(probeFor(device.HardwareAddr, ip)); err != nil {
				return nil, fmt.Errorf("probe on %s: %w", device.Name, err)
			}
		}
		for err = socket.SetReadDeadline(time.Now().Add(probeEvery)); err == nil && len(open) > 0; {
			var n int
			n, err = socket.Read(frame)
			if ip := claimedBy(frame[:n]); open[ip] {
				answered[ip.String()] = net.HardwareAddr(frame[atSourceMAC:atEtherType]).String()
				delete(open, ip)
			}
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, fmt.Errorf("probe on %s: %w", device.Name, err)
		}
	}
	return answered, ctx.Err()
}

// listenForAnswers opens a packet socket for all protocols, since only such a one sees frames before the device's tc filters do.
func listenForAnswers(index int) (*os.File, error) {
	keep := program{bpf.RetConstant{Val: 128}}
	raw, err := bpf.Assemble(slices.Concat(whenType(etherTypeARP, keep),
		whenType(unix.ETH_P_IPV6, whenByte(atNextHeader, unix.IPPROTO_ICMPV6, whenByte(atIP6Payload, neighbourAdvert, keep))), program{bpf.RetConstant{}}))
	if err != nil {
		return nil, err
	}
	filter := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		filter[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	err = cmp.Or(unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: nl.Swap16(unix.ETH_P_ALL), Ifindex: index}))
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "probe"), nil
}

func probeFor(mac net.HardwareAddr, ip netip.Addr) []byte {
	if ip.Is4() {
		return arpBody(ether(broadcast, mac, etherTypeARP), arpRequest, mac, make([]byte, 4), make([]byte, 6), ip.AsSlice())
	}
	b := ip.As16()
	solicitedNode := netip.AddrFrom16([16]byte{0: 0xff, 1: 2, 11: 1, 0xff, b[13], b[14], b[15]})
	return discoveryFrame(mac, netip.IPv6Unspecified(), solicitedNode, append([]byte{neighbourSolicitation, 7: 0}, b[:]...))
}

// claimedBy returns the address that the sender of an ARP packet or a neighbour advertisement says it has.
func claimedBy(frame []byte) (ip netip.Addr) {
	switch {
	case len(frame) >= etherLen+arpLen && binary.BigEndian.Uint16(frame[atEtherType:]) == etherTypeARP:
		ip, _ = netip.AddrFromSlice(frame[atARPSource : atARPSource+4])
	case len(frame) >= atNDTarget+16:
		ip, _ = netip.AddrFromSlice(frame[atNDTarget : atNDTarget+16])
	}
	return ip
}
