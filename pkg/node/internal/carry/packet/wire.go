package packet

import (
	"errors"
	"math/bits"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
)

// SendTCP delivers a segment from the peer.
func (f Flow) SendTCP(g *carry.Guest, s Segment) error { return f.send(g, f.tcp(s)) }

// SendUDP delivers a datagram from the peer.
func (f Flow) SendUDP(g *carry.Guest, h Header, data []byte) error {
	return f.send(g, h.put(f.udp(data)))
}

// SendUnreachable delivers the peer's ICMP message "destination unreachable" about a datagram.
func (f Flow) SendUnreachable(g *carry.Guest, code byte) error { return f.send(g, f.unreachable(code)) }

func (f Flow) send(g *carry.Guest, packet []byte) error {
	type key int
	fd, err := carry.Keep(g, key(f.Family()), func() (int, error) {
		fd, err := g.Socket(f.Family(), unix.SOCK_RAW|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
		if err != nil {
			return -1, err
		}
		g.Defer(func() { unix.Close(fd) })
		return fd, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, firewall.PassMark)
	})
	if err != nil {
		return err
	}
	return os.NewSyscallError("sendto", unix.Sendto(fd, packet, 0, Sockaddr(netip.AddrPortFrom(f.Local.Addr(), 0))))
}

// Capture sees the packets that the container sends.
type Capture struct {
	fd  int
	buf []byte
}

// NewCapture starts a capture on all of the container's devices.
func NewCapture(g *carry.Guest) (*Capture, error) {
	fd, err := g.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK, int(bits.ReverseBytes16(unix.ETH_P_ALL)))
	if err != nil {
		return nil, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20) // what does not fit is retransmitted
	return &Capture{fd, make([]byte, 128<<10)}, nil
}

// Close does not wait for the kernel, which takes an RCU grace period.
func (c *Capture) Close() { go unix.Close(c.fd) }

// ErrSilent says that no segment came in time.
var ErrSilent = errors.New("the socket does not answer; the container's firewall may be dropping loopback or outgoing packets: let it accept those of lo before all other rules, or try again in a minute")

// Next returns the next segment of a flow. It is valid until the next call.
func (c *Capture) Next(f Flow, deadline time.Time) (Segment, error) {
	for {
		n, from, err := unix.Recvfrom(c.fd, c.buf, 0)
		if err == unix.EAGAIN {
			if time.Now().After(deadline) {
				return Segment{}, ErrSilent
			}
			carry.Poll(c.fd, 1)
			continue
		}
		if err != nil {
			return Segment{}, os.NewSyscallError("recvfrom", err)
		}
		link, _ := from.(*unix.SockaddrLinklayer)
		if flow, s, ok := parse(c.buf[:n]); ok && flow == f && link != nil && link.Pkttype == unix.PACKET_OUTGOING {
			return s, nil
		}
	}
}

// Flush discards what has been captured.
func (c *Capture) Flush() {
	for {
		if _, err := unix.Read(c.fd, c.buf[:1]); err != nil {
			return
		}
	}
}

// Watch is a [Capture] of headers that also sees what the container's firewall drops, and what waits for a neighbour. It is slow to start.
type Watch struct {
	log    *firewall.Watch
	unread [][]byte
}

// NewWatch starts one.
func NewWatch(g *carry.Guest) (*Watch, error) {
	log, err := firewall.NewWatch(g)
	if err != nil {
		return nil, err
	}
	return &Watch{log: log}, nil
}

// Close does nothing for nil.
func (w *Watch) Close() {
	if w != nil {
		w.log.Close()
	}
}

// Next returns the next segment of a flow.
func (w *Watch) Next(f Flow, deadline time.Time) (_ Segment, err error) {
	for late := false; err == nil; {
		for len(w.unread) > 0 {
			flow, s, ok := parse(w.unread[0])
			if w.unread = w.unread[1:]; ok && flow == f {
				return s, nil
			}
		}
		if late {
			return Segment{}, ErrSilent
		}
		late = time.Now().After(deadline)
		w.unread, err = w.log.Packets()
	}
	return Segment{}, err
}

// Flush discards what has been seen.
func (w *Watch) Flush() {
	w.unread = nil
	_, _ = w.log.Packets() // Next reports an error that lasts
}
