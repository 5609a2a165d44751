package tcp

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

const receiveQueue, sendQueue = 1, 2 // for TCP_REPAIR_QUEUE

// socket is a descriptor whose operations do nothing after the first error.
type socket struct {
	fd  int
	err error
}

func (s *socket) do(what string, f func() error) {
	if s.err != nil {
		return
	}
	if err := f(); err != nil {
		s.err = fmt.Errorf("%s: %w", what, err)
	}
}

func (s *socket) set(level, name int, values ...uint32) {
	var raw []byte
	for _, v := range values {
		raw = native.AppendUint32(raw, v)
	}
	s.do(fmt.Sprintf("set option %d/%d", level, name), func() error { return carry.SetOption(s.fd, level, name, raw) })
}

func (s *socket) get(level, name int) uint32 {
	var v int
	s.do(fmt.Sprintf("get option %d/%d", level, name), func() (err error) {
		v, err = unix.GetsockoptInt(s.fd, level, name)
		return err
	})
	return uint32(v)
}

// newRepaired creates an established socket in repair mode, with the next sequence numbers to send and to receive.
func newRepaired(g *carry.Guest, f packet.Flow, send, receive uint32) *socket {
	fd, err := g.Socket(f.Family(), unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return &socket{-1, err}
	}
	s := &socket{fd: fd}
	s.set(unix.SOL_IP, unix.IP_TRANSPARENT, 1) // its address may have been removed
	s.set(unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, receiveQueue)
	s.set(unix.SOL_TCP, unix.TCP_QUEUE_SEQ, receive)
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, sendQueue)
	s.set(unix.SOL_TCP, unix.TCP_QUEUE_SEQ, send)
	s.do("bind", func() error { return unix.Bind(fd, packet.Sockaddr(f.Local)) })
	s.do("connect", func() error { return unix.Connect(fd, packet.Sockaddr(f.Peer)) })
	return s
}

func (s *socket) shutdown() {
	s.do("shutdown", func() error { return unix.Shutdown(s.fd, unix.SHUT_WR) })
}

// finish leaves repair mode, sends data and closes. finSent: the FIN counts as sent already, and there is no data.
func (s *socket) finish(data []byte, finSent bool) error {
	defer unix.Close(s.fd)
	if finSent {
		s.shutdown()
	}
	s.set(unix.SOL_TCP, unix.TCP_REPAIR, ^uint32(0)) // TCP_REPAIR_OFF_NO_WP
	s.set(unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)     // or a server could not bind its port again
	s.set(unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, uint32(2*len(data)+1<<20))
	s.set(unix.SOL_TCP, unix.TCP_NOTSENT_LOWAT, 1<<30)
	for len(data) > 0 && s.err == nil {
		s.do("write", func() error {
			n, err := unix.Write(s.fd, data)
			data = data[max(n, 0):]
			return err
		})
	}
	if s.err != nil { // a reset: the peer must not take a part for the whole
		_ = unix.SetsockoptLinger(s.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	return s.err
}
