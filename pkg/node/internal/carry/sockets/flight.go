package sockets

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// holdsDescriptors tells whether descriptors wait in a socket.
func holdsDescriptors(s *carry.Socket) bool {
	if !isUnix(s) || s.Events&unix.POLLIN == 0 {
		return false
	}
	info, _ := s.Info() // it was closed
	count := proc.Field(info, "scm_fds")
	return count != "" && count != "0"
}

// EachInFlight lends visit the descriptors that wait in unix sockets. Unless the container is frozen, only those of each first message.
func EachInFlight(g *carry.Guest, frozen bool, visit func(s *carry.Socket, fd int)) error {
	readable := func(s *carry.Socket) bool { return s.Events&unix.POLLERR == 0 && holdsDescriptors(s) } // reading would clear an error
	return g.EachSocket(readable, func(s *carry.Socket, fd int) error {
		each := func(m message) error {
			for _, sent := range m.rights() {
				visit(s, sent)
			}
			return nil
		}
		if enabled(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN) {
			return nil
		}
		if frozen {
			return peek(fd, s.Type, each)
		}
		if offset, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PEEK_OFF); err != nil || offset >= 0 { // peeking would move it
			return err
		}
		var m message
		oob := make([]byte, 2048)
		if _, n, _, _, err := unix.Recvmsg(fd, make([]byte, 64<<10), oob, unix.MSG_PEEK|unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC); err == nil { // else it was read
			m.control, _ = unix.ParseSocketControlMessage(oob[:n])
		}
		defer m.closeRights()
		return each(m)
	})
}
