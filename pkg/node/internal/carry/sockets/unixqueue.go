package sockets

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// unreadInUnix tells why CRIU, which keeps only the bytes and the descriptors of each message, must not dump a unix socket now.
func unreadInUnix(g *carry.Guest, s *carry.Socket, fd int) (reason string, err error) {
	says := func(what string) (string, error) {
		return fmt.Sprintf("has %s on the unix socket %q", what, unixName(fd)), nil
	}
	if enabled(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN) {
		return says("not accepted a connection")
	}
	inside, readable := kernel.SocketOf(fd)
	if !readable && (queued(fd, unix.SIOCINQ) || s.Type != unix.SOCK_STREAM && s.Events == unix.POLLIN) {
		return says("unread messages that this kernel does not show")
	}
	first, afterData := true, false
	peekable := s.Events&unix.POLLERR == 0 // see [EachInFlight]
	for m := range inside.Messages() {
		if err := g.Err(); err != nil {
			return "", err
		}
		if len(m.Files) > 0 && afterData && s.Type == unix.SOCK_STREAM { // CRIU would join the two, and a read of that data would drop them
			return says("not received descriptors that wait behind other data")
		}
		afterData, peekable = len(m.Files) == 0, peekable && !(m.Empty && s.Type == unix.SOCK_SEQPACKET)
		for _, f := range m.Files {
			if what := uncarriedInFlight(g, f, peekable); what != "" {
				return "has not received the descriptor of " + what + " that was sent to it", nil
			}
		}
		// systemd keeps the namespace of a service so.
		parked := s.Type == unix.SOCK_DGRAM && len(m.Files) == 1 && m.Files[0].FileSystem == unix.NSFS_MAGIC && g.CRIUHas("parked-descriptor")
		// All that is sent before accept has credentials. A server that wants them asks at once, and others may leave the data for long.
		credentials := m.Credentials && (s.Type == unix.SOCK_DGRAM || g.Patient)
		switch {
		case credentials || m.Timestamp || first && asksForMore(fd):
			return says("unread messages with credentials or timestamps")
		case m.SenderNamed && s.Type == unix.SOCK_DGRAM: // it would lose its return address
			return says("an unread request")
		// CRIU passes over one that was peeked at, or takes it for the end.
		case m.Empty && s.Type != unix.SOCK_STREAM && (first && !parked || !first && !g.CRIUHas("unix-queues") || s.Type == unix.SOCK_SEQPACKET && readsEnd(fd)):
			return says("an unread empty message")
		case first && s.Events&unix.POLLERR != 0 && (s.Type != unix.SOCK_STREAM || !g.CRIUHas("unix-queues")): // reading the data would fetch the error
			return says("unread messages and an error")
		}
		first = false
	}
	if first || s.Type != unix.SOCK_DGRAM {
		return "", nil
	}
	named, err := namedClients(g)
	if named[s.Inode] { // CRIU may send the messages through it
		return says("unread messages that would get a wrong return address")
	}
	return "", err
}

// asksForMore tells whether each message comes with credentials or a time, on which CRIU fails.
func asksForMore(fd int) bool {
	names := []int{unix.SO_PASSCRED, unix.SO_PASSPIDFD, unix.SO_TIMESTAMP, unix.SO_TIMESTAMPNS, unix.SO_TIMESTAMP_NEW, unix.SO_TIMESTAMPNS_NEW}
	return slices.ContainsFunc(names, func(name int) bool { return enabled(fd, unix.SOL_SOCKET, name) })
}

// namedClients is a snapshot of the inodes of the datagram sockets that one with a name is connected to.
func namedClients(g *carry.Guest) (map[uint64]bool, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() (map[uint64]bool, error) {
		peers, err := unixPeers(g)
		if err != nil {
			return nil, err
		}
		servers := map[uint64]bool{}
		client := func(s *carry.Socket) bool { return isUnix(s) && s.Type == unix.SOCK_DGRAM && peers[s.Inode] != 0 }
		return servers, g.EachSocket(client, func(s *carry.Socket, fd int) error {
			servers[peers[s.Inode]] = servers[peers[s.Inode]] || unixName(fd) != ""
			return nil
		})
	})
}
