package network

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Drain delivers held and future frames to the container, except those that open a TCP connection. It lasts until the next
// [Holder.Redirect] or [Holder.PutBack].
func (h *Holder) Drain() (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.direct == nil {
		if h.direct, err = openDirect(h.c.Host); err != nil {
			return fmt.Errorf("drain %s: %w", h.c.Host, err)
		}
	}
	held := h.held
	h.held, h.bytes, h.draining = nil, 0, true
	for _, frame := range held {
		h.route(frame)
	}
	return nil
}

// openDirect opens a socket that sends frames out of a device, past its bridge.
func openDirect(device string) (*os.File, error) {
	link, err := net.InterfaceByName(device)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: link.Index}); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), device), nil
}

// opensConnection tells whether a frame is a TCP segment with SYN and without ACK.
func opensConnection(frame []byte) bool {
	const ipv6Len, flagsAt, syn, ack = 40, 13, 0x02, 0x10
	if len(frame) < etherLen+ipv6Len { // also the least that IPv4 and TCP take
		return false
	}
	ip, tcp := frame[etherLen:], 0
	switch binary.BigEndian.Uint16(frame[12:]) {
	case unix.ETH_P_IP:
		if fragmentOffset := binary.BigEndian.Uint16(ip[6:]) & 0x1fff; ip[9] == unix.IPPROTO_TCP && fragmentOffset == 0 {
			tcp = int(ip[0]&0xf) * 4
		}
	case unix.ETH_P_IPV6:
		if ip[6] == unix.IPPROTO_TCP {
			tcp = ipv6Len
		}
	}
	return tcp > 0 && len(ip) > tcp+flagsAt && ip[tcp+flagsAt]&(syn|ack) == syn
}
