package tcp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// CanRequeue tells why a thaw would lose the unaccepted connections of a running container. It finds only a firewall that drops all loopback
// traffic of an address family.
func CanRequeue(g *carry.Guest) error {
	all, err := readTable(g)
	if err != nil || !slices.ContainsFunc(all, func(e entry) bool { return e.state == listening }) {
		return err
	}
	for _, own := range []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()} {
		err := loops(g, own)
		if off := errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EAFNOSUPPORT); err != nil && (own.Is4() || !off) {
			return fmt.Errorf("a thaw could not put back unaccepted connections: loopback traffic to %v: %w", own, err)
		}
	}
	return nil
}

// loops has a socket send a datagram to itself.
func loops(g *carry.Guest, own netip.Addr) error {
	const patience = 200 // ms; it arrives within the call unless the host is busy
	at := netip.AddrPortFrom(own, 0)
	fd, err := g.Socket(packet.Flow{Local: at}.Family(), unix.SOCK_DGRAM|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, packet.Sockaddr(at)); err != nil {
		return err
	}
	bound, err := unix.Getsockname(fd)
	if err == nil {
		err = unix.Sendto(fd, []byte{0}, 0, bound)
	}
	if errors.Is(err, unix.EPERM) || err == nil && carry.Poll(fd, patience)&unix.POLLIN == 0 {
		return errors.New("its firewall drops it")
	}
	return err
}
