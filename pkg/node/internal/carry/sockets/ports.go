package sockets

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// sessionless are the ports of DNS, NTP, multicast DNS and LLMNR. Any worker can answer any of their datagrams.
var sessionless = []uint16{53, 123, 5353, 5355}

// sharedPorts finds UDP sockets among which SO_REUSEPORT divides the clients. It does so by a secret of the host and of the namespace,
// so after a move most clients would reach another.
func sharedPorts(g *carry.Guest) (found []cluster.Blocker, err error) {
	type group struct {
		family, device int
		address        netip.AddrPort
	}
	members := map[group]int{}
	err = g.EachSocket(isUDP, func(s *carry.Socket, fd int) error {
		if _, unconnected := unix.Getpeername(fd); unconnected == nil || !enabled(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT) {
			return nil
		}
		name, err := unix.Getsockname(fd)
		own := group{family: s.Family, address: packet.AddrPort(name)}
		if port := own.address.Port(); port == 0 || slices.Contains(sessionless, port) || own.address.Addr().IsMulticast() {
			return err
		}
		if joined, err := memberships(g, fd); len(joined) > 0 || err != nil { // each gets every datagram of its groups
			return err
		}
		own.device, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX) // each socket has it
		if members[own]++; members[own] == 2 {
			reason := fmt.Sprintf("divides the UDP clients of %v among several sockets (SO_REUSEPORT), and they would reach other ones", own.address)
			found = append(found, s.Process.Blocker("socket", reason, "have it use one socket for that port, or "+carry.RestartRemedy))
		}
		return nil
	})
	return found, err
}
