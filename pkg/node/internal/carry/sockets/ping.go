package sockets

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// readPing returns a ping socket's identifier, as the local port, and its peer. getpeername hides a peer with port 0.
func readPing(g *carry.Guest, s *carry.Socket, fd int) (packet.Flow, error) {
	return readFlow(g, s, fd, "net/icmp")
}

// readFlow finds the peer in a table of /proc, named as for IPv4.
func readFlow(g *carry.Guest, s *carry.Socket, fd int, file string) (f packet.Flow, err error) {
	local, err := unix.Getsockname(fd)
	if err != nil {
		return f, err
	}
	f.Local = packet.AddrPort(local)
	if s.Family == unix.AF_INET6 {
		file += "6"
	}
	table, err := proc.ReadFile(g.Proc(file))
	for line := range strings.Lines(table) {
		const peer, state, inode, connected = 2, 3, 9, "01"
		row := strings.Fields(line)
		if len(row) <= inode || row[inode] != strconv.FormatUint(s.Inode, 10) || row[state] != connected {
			continue
		}
		raw, _ := hex.DecodeString(strings.Replace(row[peer], ":", "", 1))
		for at := 0; at+4 <= len(raw); at += 4 {
			native.PutUint32(raw[at:], binary.BigEndian.Uint32(raw[at:]))
		}
		if port := len(raw) - 2; port > 0 {
			f.Peer = packet.Endpoint(raw[:port], raw[port:])
		}
	}
	return f, err
}

// bindPing restores what readPing has read. If CRIU has connected the socket it has another identifier, until it is disconnected.
func bindPing(fd int, f packet.Flow) error {
	if f.Local.Port() == 0 {
		return nil
	}
	err := errors.Join(disconnect(fd), unix.Bind(fd, packet.Sockaddr(f.Local)))
	if err == nil && f.Peer.IsValid() {
		err = unix.Connect(fd, packet.Sockaddr(f.Peer))
	}
	return err
}

func disconnect(fd int) error {
	var unspecified unix.RawSockaddr
	if _, _, errno := unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&unspecified)), unsafe.Sizeof(unspecified)); errno != 0 {
		return errno
	}
	return nil
}
