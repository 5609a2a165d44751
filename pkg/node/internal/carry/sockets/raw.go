package sockets

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// CRIU learns the addresses of a raw socket only on kernels with CONFIG_INET_RAW_DIAG.

func isRaw(k carry.Kind) bool { return k.IP() && k.Type == unix.SOCK_RAW }

// readRaw returns a raw socket's addresses; the zero value if it has none.
func readRaw(g *carry.Guest, s *carry.Socket, fd int) (packet.Flow, error) {
	f, err := readFlow(g, s, fd, "net/raw")
	if f.Local.Addr().IsUnspecified() && !f.Peer.IsValid() {
		return packet.Flow{}, err
	}
	return f, err
}

// bindRaw restores what readRaw has read, unless CRIU has.
func bindRaw(fd int, f packet.Flow) error {
	if !f.Local.IsValid() {
		return nil
	}
	name, err := unix.Getsockname(fd)
	if err == nil && packet.AddrPort(name).Addr() != f.Local.Addr() {
		err = unix.Bind(fd, packet.Sockaddr(netip.AddrPortFrom(f.Local.Addr(), 0)))
	}
	if err == nil && f.Peer.IsValid() {
		err = unix.Connect(fd, packet.Sockaddr(f.Peer))
	}
	return err
}
