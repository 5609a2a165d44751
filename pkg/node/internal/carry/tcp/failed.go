package tcp

import (
	"path/filepath"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Failed is the unit for connections that have ended with an error which their owner has not fetched. CRIU restores them as if
// they had ended in order, so a truncated reply would look complete. Reading the error would clear it: all become ECONNRESET.
type Failed struct {
	Sockets []carry.Ref

	inodes []uint32
}

// Name implements [carry.Unit].
func (*Failed) Name() string { return "tcp-failed" }

// Save implements [carry.Saver].
func (u *Failed) Save(g *carry.Guest) error {
	all, err := g.Sockets()
	for _, s := range all {
		if s.TCP() && s.Events&unix.POLLERR != 0 && s.Events&unix.POLLHUP != 0 {
			u.Sockets, u.inodes = append(u.Sockets, s.Ref()), append(u.inodes, uint32(s.Inode))
			g.Require(u, "the errors of failed connections")
		}
	}
	return err
}

// Dumped has CRIU restore the connections as established, so that they can be reset.
func (u *Failed) Dumped(_ *carry.Guest, images string) error {
	if len(u.inodes) == 0 {
		return nil
	}
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	for _, f := range files.Entries {
		if s := f.GetIsk(); s.GetDstPort() != 0 && slices.Contains(u.inodes, s.GetIno()) {
			*s.State, s.Shutdown = established, nil
		}
	}
	return files.Save()
}

// Restore implements [carry.Restorer].
func (u *Failed) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, ref := range u.Sockets {
		if err := g.With(ref, func(fd int) error { return reset(g, &socket{fd: fd}) }); err != nil {
			return err
		}
	}
	return nil
}

func reset(g *carry.Guest, s *socket) error {
	local, err := unix.Getsockname(s.fd)
	peer, _ := unix.Getpeername(s.fd)
	if err != nil || peer == nil {
		return err
	}
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, receiveQueue)
	segment := packet.Segment{Flags: packet.RST, Seq: s.get(unix.SOL_TCP, unix.TCP_QUEUE_SEQ)}
	s.do("reset", func() error {
		return packet.Flow{Local: packet.AddrPort(local), Peer: packet.AddrPort(peer)}.SendTCP(g, segment)
	})
	return s.err
}
