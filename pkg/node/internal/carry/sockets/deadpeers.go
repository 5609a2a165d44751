package sockets

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// DeadPeers is the unit for unix datagram sockets that are connected to a closed one. CRIU restores them unconnected, and then their next
// message fails with ENOTCONN instead of the ECONNREFUSED that makes a client connect again.
type DeadPeers struct{ Clients []client }

type client struct {
	Ref  carry.Ref
	Peer string // its name, as [unixName] has it
}

// Name implements [carry.Unit].
func (*DeadPeers) Name() string { return "unix-dead-peers" }

// unixPeers maps the inode of each unix socket in the container's network namespace that has a peer to the peer's: 0 if that is closed
// or not yet accepted.
func unixPeers(g *carry.Guest) (map[uint64]uint64, error) {
	c, err := g.Netlink(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	request := make([]byte, diagRequestSize)
	request[0] = unix.AF_UNIX
	native.PutUint32(request[4:], 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_CLOSE)
	native.PutUint32(request[12:], showPeer)
	rows, err := c.Dump(nlmsg.Message{Type: unix.SOCK_DIAG_BY_FAMILY, Header: request}, diagMessageSize)
	peers := map[uint64]uint64{}
	for _, m := range rows {
		if m.Attrs.Get(diagPeer) != nil {
			peers[uint64(native.Uint32(m.Header[4:]))] = uint64(m.Attrs.Uint32(diagPeer))
		}
	}
	return peers, err
}

// Save implements [carry.Saver].
func (u *DeadPeers) Save(g *carry.Guest) error {
	var peers map[uint64]uint64
	return g.EachSocket(func(s *carry.Socket) bool { return isUnix(s) && s.Type == unix.SOCK_DGRAM }, func(s *carry.Socket, fd int) (err error) {
		if _, unconnected := unix.Getpeername(fd); unconnected != nil {
			return nil
		}
		if _, paired := peerOf(g, fd); paired && unixName(fd)+unixAddress(unix.SYS_GETPEERNAME, fd) == "" { // [Peers] makes the pair again
			return nil
		}
		if peers == nil {
			peers, err = unixPeers(g)
		}
		if peer, ok := peers[s.Inode]; ok && peer == 0 {
			u.Clients = append(u.Clients, client{s.Ref(), unixAddress(unix.SYS_GETPEERNAME, fd)})
		}
		return err
	})
}

// Since implements [carry.Follower].
func (u *DeadPeers) Since(early carry.Unit, made func(carry.Ref) bool) error {
	for _, c := range early.(*DeadPeers).Clients {
		if !slices.Contains(u.Clients, c) {
			return fmt.Errorf("%v is no longer connected to a closed socket", c.Ref)
		}
	}
	u.Clients = slices.DeleteFunc(u.Clients, func(c client) bool { return !made(c.Ref) })
	return nil
}

// Restore implements [carry.Restorer].
func (u *DeadPeers) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, c := range u.Clients {
		server, err := g.Socket(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
		if err != nil {
			return err
		}
		err = g.With(c.Ref, func(fd int) error {
			if c.Peer != "" && !abstract(c.Peer) {
				return inEmptyRoot(func() error { return errors.Join(os.MkdirAll(path.Dir(c.Peer), 0o700), join(fd, server, c.Peer)) })
			}
			return join(fd, server, c.Peer)
		})
		if unix.Close(server); err != nil {
			return fmt.Errorf("connect to a closed socket: %w", err)
		}
	}
	return nil
}

// join binds a server and connects a client to it. If the name is empty or taken, the kernel picks one.
func join(client, server int, name string) error {
	if carry.WithUnixAddress(unix.SYS_BIND, server, name) != nil {
		if err := carry.WithUnixAddress(unix.SYS_BIND, server, ""); err != nil {
			return err
		}
	}
	return carry.WithUnixAddress(unix.SYS_CONNECT, client, unixName(server))
}

// inEmptyRoot runs f on a thread whose root directory is a new tmpfs, where any path is free.
func inEmptyRoot(f func() error) error {
	return thread.Do(func() error {
		fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
		if err != nil {
			return os.NewSyscallError("fsopen", err)
		}
		defer unix.Close(fs)
		if err := unix.FsconfigCreate(fs); err != nil {
			return os.NewSyscallError("fsconfig", err)
		}
		root, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
		if err != nil {
			return os.NewSyscallError("fsmount", err)
		}
		defer unix.Close(root)
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Fchdir(root); err != nil {
			return os.NewSyscallError("fchdir", err)
		}
		if err := unix.Chroot("."); err != nil {
			return os.NewSyscallError("chroot", err)
		}
		return f()
	})
}
