package sockets

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// Errors is the unit for connected UDP sockets with an error that their owner has not fetched. The target repeats the ICMP message.
type Errors struct{ Reports []report }

type report struct {
	Ref  carry.Ref
	Flow packet.Flow
	Code byte // of "destination unreachable"
}

// Name implements [carry.Unit].
func (*Errors) Name() string { return "udp-errors" }

// unreachableCodes has, by family, the code that causes an error.
var unreachableCodes = map[int]map[unix.Errno]byte{
	unix.AF_INET:  {unix.ECONNREFUSED: 3, unix.ENETUNREACH: 9, unix.EHOSTUNREACH: 13},
	unix.AF_INET6: {unix.ECONNREFUSED: 4, unix.EACCES: 1},
}

// reportFor returns what gives a socket its error again, or nil. Datagrams behind the error could not be read without fetching it.
func reportFor(s *carry.Socket, fd int) *report {
	local, _ := unix.Getsockname(fd) // each has one
	peer, unconnected := unix.Getpeername(fd)
	if !isUDP(s) || unconnected != nil || s.Events&unix.POLLIN != 0 || enabled(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX) ||
		enabled(fd, unix.SOL_IP, unix.IP_RECVERR) || enabled(fd, unix.SOL_IPV6, unix.IPV6_RECVERR) {
		return nil
	}
	inside, _ := kernel.SocketOf(fd) // then it has no code
	r := &report{Ref: s.Ref(), Flow: packet.Flow{Local: packet.AddrPort(local), Peer: packet.AddrPort(peer)}}
	code, ok := unreachableCodes[r.Flow.Family()][unix.Errno(inside.Number(kernel.PendingError))]
	if r.Code = code; !ok {
		return nil
	}
	return r
}

// Save implements [carry.Saver].
func (u *Errors) Save(g *carry.Guest) error {
	return g.EachSocket(func(s *carry.Socket) bool { return isUDP(s) && s.Events&unix.POLLERR != 0 }, func(s *carry.Socket, fd int) error {
		if r := reportFor(s, fd); r != nil {
			u.Reports = append(u.Reports, *r)
			g.Require(u, "the errors of UDP sockets")
		}
		return nil
	})
}

// Restore implements [carry.Restorer].
func (u *Errors) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, r := range u.Reports {
		err := g.With(r.Ref, func(fd int) error {
			if err := r.Flow.SendUnreachable(g, r.Code); err != nil || carry.Poll(fd, 1000)&unix.POLLERR != 0 {
				return err
			}
			return errors.New("the message has not arrived")
		})
		if err != nil {
			return fmt.Errorf("the error of %v: %w", r.Flow, err)
		}
	}
	return nil
}
