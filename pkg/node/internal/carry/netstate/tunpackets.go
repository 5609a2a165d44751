package netstate

import (
	"bytes"
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// packet is one that the kernel has sent into a tun device.
type packet struct {
	Protocol uint16 // ETH_P_*
	Data     []byte
}

// mostUnread bounds the bytes taken from one device. The rest is dropped, as by a full queue.
const mostUnread = 32 << 20

// takePackets empties the queue of a tun descriptor: nothing can look at it otherwise.
func takePackets(fd int, info bool) (all []packet, err error) {
	const sizeofInfo = 4
	buf := make([]byte, sizeofInfo+1<<16)
	for size := 0; ; {
		// Its flags are the container's, and may say that it blocks. Nobody else reads now.
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		if err == unix.EINTR {
			continue
		}
		if err != nil || ready == 0 {
			return all, os.NewSyscallError("poll", err)
		}
		n, err := unix.Read(fd, buf)
		if err != nil {
			return all, os.NewSyscallError("read", err)
		}
		if size += n; n <= sizeofInfo || size > mostUnread {
			continue
		}
		p := packet{unix.ETH_P_IP, buf[:n]}
		if info {
			p = packet{binary.BigEndian.Uint16(buf[2:]), buf[sizeofInfo:n]}
		} else if buf[0]>>4 == 6 {
			p.Protocol = unix.ETH_P_IPV6
		}
		all = append(all, packet{p.Protocol, bytes.Clone(p.Data)})
	}
}

// queuePackets sends packets into a tun device that has its descriptor.
func queuePackets(g *carry.Guest, index uint32, all []packet) error {
	if len(all) == 0 {
		return nil
	}
	fd, err := g.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	// The device gets its queueing discipline only some time after its carrier.
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	for _, p := range all {
		to := &unix.SockaddrLinklayer{Protocol: native.Uint16(binary.BigEndian.AppendUint16(nil, p.Protocol)), Ifindex: int(index)}
		// A queue or an MTU that has shrunk drops packets.
		if err := unix.Sendto(fd, p.Data, 0, to); err != nil && err != unix.ENOBUFS && err != unix.EMSGSIZE {
			return os.NewSyscallError("sendto", err)
		}
	}
	return nil
}
