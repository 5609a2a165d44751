// Package routetest sets up routes for tests, in the calling thread's network namespace.
package routetest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// PathMTUs is how many [HiddenGateway] has the kernel learn. They fill the largest datagram.
const PathMTUs = 400

// HiddenGateway gives a device two default routes, with path MTUs on the first, and returns the gateway of the second.
// The kernel skips that route in a list that includes the path MTUs.
func HiddenGateway(device string) (net.IP, error) {
	l, err := netlink.LinkByName(device)
	if err != nil {
		return nil, err
	}
	own, second := net.IP{10, 0, 0, 1}, net.IP{10, 0, 0, 3}
	err = errors.Join(netlink.AddrAdd(l, &netlink.Addr{IPNet: &net.IPNet{IP: own, Mask: net.CIDRMask(24, 32)}}),
		netlink.RouteAdd(&netlink.Route{Gw: net.IP{10, 0, 0, 2}}), netlink.RouteAdd(&netlink.Route{Gw: second, Priority: 100}))
	var peer net.IP
	for i := 0; i < PathMTUs && err == nil; i++ {
		peer = net.IP{10, 1, byte(i >> 8), byte(i)}
		err = learnPathMTU(own, peer)
	}
	if err != nil {
		return nil, err
	}
	if to, err := netlink.RouteGet(peer); err != nil || to[0].MTU != 1280 {
		return nil, fmt.Errorf("no path MTU was learned: %v, %v", to, err)
	}
	return second, nil
}

// learnPathMTU tells the namespace's own address that its echo reply to a peer was too large.
func learnPathMTU(own, peer net.IP) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	refused := slices.Concat([]byte{0x45, 0, 5, 0xdc, 0, 0, 0x40, 0, 64, unix.IPPROTO_ICMP, 0, 0}, own, peer, make([]byte, 8))
	message, sum := append([]byte{3, 4, 0, 0, 0, 0, 5, 0}, refused...), 0
	for word := range slices.Chunk(message, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(message[2:], ^uint16(sum%0xffff))
	return unix.Sendto(fd, message, 0, &unix.SockaddrInet4{Addr: [4]byte(own)})
}
