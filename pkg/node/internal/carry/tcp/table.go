package tcp

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

var native = binary.NativeEndian

const (
	established = unix.BPF_TCP_ESTABLISHED
	synReceived = unix.BPF_TCP_SYN_RECV
	finWait2    = unix.BPF_TCP_FIN_WAIT2
	closeWait   = unix.BPF_TCP_CLOSE_WAIT
	listening   = unix.BPF_TCP_LISTEN

	// From linux/inet_diag.h.
	diagRequestSize, diagMessageSize = 56, 72
	diagInfo, diagMD5, diagULP       = 2, 18, 19
	diagOptions, optionTransparent   = 22, 1 << 5
)

// entry is a row of the kernel's table of connections.
type entry struct {
	packet.Flow
	state, retransmits byte
	device             uint32 // that it is bound to
	unread             uint32 // bytes; of a listener, connections
	unacked            uint32 // bytes, sent or not; a FIN counts as one
	inode              uint32 // 0: no descriptor leads to it
	attrs              nlmsg.Attrs
}

// table is a snapshot of readTable.
func table(g *carry.Guest) ([]entry, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() ([]entry, error) { return readTable(g) })
}

// readTable lists the TCP sockets, except those that are closed or in TIME_WAIT.
func readTable(g *carry.Guest) (all []entry, err error) {
	c, err := g.Netlink(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	for family, size := range map[byte]int{unix.AF_INET: 4, unix.AF_INET6: 16} {
		request := make([]byte, diagRequestSize)
		request[0], request[1], request[2] = family, unix.IPPROTO_TCP, 1<<(diagInfo-1)
		native.PutUint32(request[4:], (1<<unix.BPF_TCP_NEW_SYN_RECV-1)&^(1<<unix.BPF_TCP_TIME_WAIT|1<<unix.BPF_TCP_CLOSE))
		rows, err := c.Dump(nlmsg.Message{Type: unix.SOCK_DIAG_BY_FAMILY, Header: request}, diagMessageSize)
		if err != nil {
			return nil, err
		}
		for _, m := range rows {
			h := m.Header
			all = append(all, entry{
				Flow:  packet.Flow{Local: packet.Endpoint(h[8:][:size], h[4:]), Peer: packet.Endpoint(h[24:][:size], h[6:])},
				state: h[1], retransmits: h[3], device: native.Uint32(h[40:]),
				unread: native.Uint32(h[56:]), unacked: native.Uint32(h[60:]), inode: native.Uint32(h[68:]), attrs: m.Attrs,
			})
		}
	}
	return all, nil
}

// pending: the handshake is under way, or the connection waits for accept.
func (e entry) pending() bool {
	return e.inode == 0 && (e.state == synReceived || e.state == established || e.state == closeWait)
}

// diverted tells which connections a TPROXY rule may have led to a listener. A replay comes by the loopback device, and need not find it.
func diverted(table []entry) func(entry) bool {
	transparent, ordinary := false, map[uint16]bool{}
	for _, l := range table {
		if l.state != listening {
			continue
		}
		if options := l.attrs.Get(diagOptions); len(options) > 0 && options[0]&optionTransparent != 0 {
			transparent = true
		} else {
			ordinary[l.Local.Port()] = true
		}
	}
	return func(e entry) bool { return transparent && e.pending() && !ordinary[e.Local.Port()] }
}

// orphaned: its owner has closed it, and the kernel finishes it.
func (e entry) orphaned() bool { return e.inode == 0 && !e.pending() && e.state != listening }

// abandoned: the peer has not acknowledged anything for so long that it has probably gone.
func (e entry) abandoned() bool { return e.info().Retransmits >= 4 }

// inFlight tells whether data was sent and not acknowledged, or is about to be sent because the window has room.
func (e entry) inFlight() bool {
	i := e.info()
	return e.unacked > 1 && (e.unacked > i.Notsent_bytes || i.Snd_wnd >= min(i.Snd_mss, e.unacked))
}

func (e entry) info() info { return parseInfo(e.attrs.Get(diagInfo)) }

// info is struct tcp_info, with the bit fields that [unix.TCPInfo] lacks.
type info struct {
	unix.TCPInfo
	options
}

// options are what the handshake has negotiated.
type options struct {
	MSS                     uint32
	SACK, Scaling           bool
	SendScale, ReceiveScale byte
}

func parseInfo(raw []byte) (i info) {
	const optSACK, optScaling, scalesAt = 2, 4, 6
	fields := (*[unix.SizeofTCPInfo]byte)(unsafe.Pointer(&i.TCPInfo))
	copy(fields[:], raw)
	i.options = options{i.Snd_mss, i.Options&optSACK != 0, i.Options&optScaling != 0, fields[scalesAt] & 0xf, fields[scalesAt] >> 4}
	return i
}
