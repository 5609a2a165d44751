package sockets

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// Peers is the unit for the credentials and names of unix connections. CRIU restores each as a nameless socket pair that root
// has created. The kernel sets credentials only in listen, connect and socketpair, so the original processes make these calls
// again, and the new connection replaces CRIU's.
type Peers struct {
	Listeners   []end
	Connections []connection
}

type connection struct {
	Type int
	Ends [2]end // the accepted one first
}

// end is a unix socket. Its Ref is zero if it was closed.
type end struct {
	Ref      carry.Ref
	Name     string
	Peer     credentials // of a listener: what its clients get
	Shutdown byte
	Backlog  uint32
	PeerName string
	Alone    bool // a datagram socket that is no longer connected
	Reset    bool // its peer was closed with unread data, and it has not yet been told
}

func (e end) open() bool { return e.Ref.PID != 0 }

type credentials struct {
	PID      int // 0: the process has exited
	Identity inject.Identity
}

// Name implements [carry.Unit].
func (*Peers) Name() string { return "unix-peers" }

// peerOf reads a socket's peer credentials in the container's ids; false if it has none, or those of an outsider.
func peerOf(g *carry.Guest, fd int) (c credentials, ok bool) {
	inside := func(id uint32) (uint32, bool) {
		return id - g.IDBase(), int32(id) != -1 && (g.IDBase() == 0 || id-g.IDBase() < cluster.IDRange)
	}
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return c, false
	}
	uid, uidOK := inside(cred.Uid)
	gid, gidOK := inside(cred.Gid)
	raw, err := carry.GetOption(fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS, make([]byte, 256))
	if err == unix.ERANGE {
		raw, _ = carry.GetOption(fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS, make([]byte, 4<<16))
	}
	var groups []byte
	for id := range slices.Chunk(raw, 4) {
		if group, ok := inside(native.Uint32(id)); ok {
			groups = native.AppendUint32(groups, group)
		}
	}
	c.Identity = inject.Identity{UID: int(uid), GID: int(gid), Groups: string(groups)}
	all, _ := g.Processes() // the socket is from them
	if i := slices.IndexFunc(all, func(p *carry.Process) bool { return p.Host == int(cred.Pid) }); i >= 0 {
		c.PID = all[i].PID
	}
	return c, uidOK && gidOK
}

// From linux/unix_diag.h.
const (
	diagRequestSize, diagMessageSize   = 24, 16
	showPeer, showQueues               = 0x04, 0x10
	diagPeer, diagQueues, diagShutdown = 2, 4, 6
)

// Save implements [carry.Saver].
func (u *Peers) Save(g *carry.Guest) error {
	ends := map[uint32]end{}
	err := g.EachSocket(isUnix, func(s *carry.Socket, fd int) error {
		if peer, ok := peerOf(g, fd); ok {
			ends[uint32(s.Inode)] = end{Ref: s.Ref(), Name: unixName(fd), Peer: peer, PeerName: unixAddress(unix.SYS_GETPEERNAME, fd), Reset: s.Events&unix.POLLERR != 0}
			if peer.Identity.UID != 0 {
				g.Require(u, "the credentials of unix sockets")
			}
		}
		return nil
	})
	if err != nil || len(ends) == 0 {
		return err
	}
	c, err := g.Netlink(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	request := make([]byte, diagRequestSize)
	request[0] = unix.AF_UNIX
	native.PutUint32(request[4:], 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_LISTEN|1<<unix.BPF_TCP_CLOSE)
	native.PutUint32(request[12:], showPeer|showQueues)
	rows, err := c.Dump(nlmsg.Message{Type: unix.SOCK_DIAG_BY_FAMILY, Header: request}, diagMessageSize)
	u.pair(ends, rows)
	return err
}

// pair sorts sockets, by inode, into listeners and connections.
func (u *Peers) pair(ends map[uint32]end, rows []nlmsg.Message) {
	peers, listening := map[uint32]uint32{}, map[string]bool{}
	for _, m := range rows {
		inode := native.Uint32(m.Header[4:])
		e, ok := ends[inode]
		if queues := m.Attrs.Get(diagQueues); ok && m.Header[2] == unix.BPF_TCP_LISTEN && len(queues) == 8 {
			e.Backlog = native.Uint32(queues[4:])
			u.Listeners, listening[e.Name] = append(u.Listeners, e), true
		} else if ok {
			e.Shutdown, e.Alone = byte(m.Attrs.BigEndian(diagShutdown)), m.Header[1] == unix.SOCK_DGRAM && m.Attrs.Get(diagPeer) == nil
			ends[inode], peers[inode] = e, m.Attrs.Uint32(diagPeer)
		}
	}
	for _, m := range rows {
		inode, typ := native.Uint32(m.Header[4:]), int(m.Header[1])
		peer, ok := peers[inode]
		a, b := ends[inode], ends[peer]
		if !ok || peer > inode || peer != 0 && peers[peer] != inode || typ == unix.SOCK_DGRAM && a.Name+b.Name+a.PeerName != "" {
			continue
		}
		if !b.open() {
			b.Peer, b.Name = a.Peer, a.PeerName
		}
		if a.Name == "" || listening[b.Name] {
			a, b = b, a
		}
		u.Connections = append(u.Connections, connection{typ, [2]end{a, b}})
	}
}

// Since implements [carry.Follower]. A connection keeps its credentials for life.
func (u *Peers) Since(early carry.Unit, made func(carry.Ref) bool) error {
	old := func(c connection) bool { return !made(c.Ends[0].Ref) && !made(c.Ends[1].Ref) }
	resets := func(all []connection) []connection {
		return slices.DeleteFunc(slices.Clone(all), func(c connection) bool { return !old(c) || !c.Ends[0].Reset && !c.Ends[1].Reset })
	}
	if !slices.Equal(resets(early.(*Peers).Connections), resets(u.Connections)) {
		return errors.New("a unix connection was reset, or has been told of that")
	}
	u.Connections = slices.DeleteFunc(u.Connections, old)
	return nil
}

// intact tells whether CRIU has restored the socket as it was.
func (e end) intact(g *carry.Guest) (same bool) {
	_ = g.With(e.Ref, func(fd int) error { // a missing one is reported when it is replaced
		now, _ := peerOf(g, fd)
		same = now.Identity == e.Peer.Identity && cmp.Or(e.Peer.PID, now.PID) == now.PID && unixName(fd) == e.Name &&
			!e.Reset && (e.PeerName == "" || e.PeerName == unixAddress(unix.SYS_GETPEERNAME, fd))
		return nil
	})
	return same || !e.open()
}

// Restore implements [carry.Restorer].
func (u *Peers) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	listeners := slices.DeleteFunc(slices.Clone(u.Listeners), func(e end) bool { return e.intact(g) })
	connections := slices.DeleteFunc(slices.Clone(u.Connections), func(c connection) bool {
		halved := c.Type == unix.SOCK_DGRAM && c.Ends[0].open() != c.Ends[1].open()
		return !halved && c.Ends[0].intact(g) && c.Ends[1].intact(g)
	})
	if len(listeners)+len(connections) == 0 {
		return nil
	}
	defer g.Refresh()
	users, err := findUsers(g)
	if err != nil {
		return err
	}
	return inject.Run(g, func(s *inject.Session) error {
		d := dialer{g, s, u.Listeners}
		for _, l := range listeners {
			if err := g.With(l.Ref, func(fd int) error { return d.listen(fd, l.Peer.or(l), int(l.Backlog)) }); err != nil {
				return err
			}
		}
		for _, c := range connections {
			if err := users.replace(d, c); err != nil {
				return fmt.Errorf("connection of %v: %w", cmp.Or(c.Ends[0].Ref, c.Ends[1].Ref), err)
			}
		}
		return nil
	})
}

// or substitutes the holder of the first open socket for a process that has exited.
func (c credentials) or(sockets ...end) credentials {
	for _, e := range sockets {
		c.PID = cmp.Or(c.PID, e.Ref.PID)
	}
	return c
}

// Inventory lists the peers that are not root.
func (*Peers) Inventory(g *carry.Guest) (lines []string, err error) {
	err = g.EachSocket(func(s *carry.Socket) bool { return isUnix(s) && s.Type != unix.SOCK_DGRAM }, func(s *carry.Socket, fd int) error {
		if peer, ok := peerOf(g, fd); ok && peer.Identity.UID != 0 {
			lines = append(lines, fmt.Sprintf("user %d as the peer of %v", peer.Identity.UID, s.Ref()))
		}
		return nil
	})
	return lines, err
}
