package tcp

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// pending is a connection that the container has not accepted.
type pending struct {
	Flow          packet.Flow
	Listener      carry.Ref
	Options       options
	Send, Receive uint32 // the sequence numbers after the SYNs
	Window        uint32 // the peer's
	Data          []byte
	FIN           bool // the peer has closed
	HalfOpen      bool
}

func (u *Unowned) takePending(g *carry.Guest, capture *packet.Capture, all []entry) error {
	if i := slices.IndexFunc(all, diverted(all)); i >= 0 { // it has come since Busy
		return fmt.Errorf("unaccepted connection %v: a transparent listener has it; try again", all[i].Flow)
	}
	ports := map[uint64]uint16{}
	for _, e := range all {
		if e.state == listening {
			ports[uint64(e.inode)] = e.Local.Port()
		}
	}
	if err := g.EachSocket(func(s *carry.Socket) bool { return ports[s.Inode] != 0 }, u.acceptAll); err != nil {
		return err
	}
	var watch *packet.Watch // once the capture has missed an answer
	defer func() { watch.Close() }()
	ask := func(e entry) (packet.Segment, error) {
		if watch == nil {
			answer, err := probe(g, capture, e)
			if !errors.Is(err, packet.ErrSilent) {
				return answer, err
			}
			if watch, err = packet.NewWatch(g); err != nil {
				return answer, err
			}
		}
		return probe(g, watch, e)
	}
	halfOpen := slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !e.pending() || e.state != synReceived })
	for _, e := range halfOpen { // any segment ends those whose listeners were closed, which would not answer
		_ = e.SendTCP(g, e.question()) // the probe reports it
	}
	halfOpen, err := remaining(g, halfOpen)
	if err != nil {
		return err
	}
	for len(halfOpen) > 0 {
		e := halfOpen[0]
		// Only a complete socket tells its options. The FIN gets it past TCP_DEFER_ACCEPT.
		answer, missed := ask(e)
		if missed == nil {
			missed = e.SendTCP(g, packet.Segment{Flags: packet.ACK | packet.FIN, Seq: answer.Ack, Ack: answer.Seq})
		}
		err := g.EachSocket(func(s *carry.Socket) bool { return ports[s.Inode] == e.Local.Port() }, u.acceptAll)
		if last := len(u.Pending) - 1; last >= 0 && u.Pending[last].Flow == e.Flow {
			u.Pending[last].HalfOpen, halfOpen = true, halfOpen[1:]
		} else if err == nil { // unless it has expired, its peer may take it for established, and wait
			if halfOpen, err = remaining(g, halfOpen); len(halfOpen) > 0 && halfOpen[0].Flow == e.Flow {
				err = cmp.Or(missed, packet.ErrSilent)
			}
		}
		if err != nil {
			return fmt.Errorf("half-open connection %v: %w", e.Flow, err)
		}
	}
	return nil
}

// remaining removes the connections that the kernel no longer has.
func remaining(g *carry.Guest, some []entry) ([]entry, error) {
	if len(some) == 0 {
		return nil, nil
	}
	all, err := readTable(g)
	has := map[packet.Flow]bool{}
	for _, e := range all {
		has[e.Flow] = true
	}
	return slices.DeleteFunc(some, func(e entry) bool { return !has[e.Flow] }), err
}

func (u *Unowned) acceptAll(listener *carry.Socket, fd int) error {
	for carry.Poll(fd, 0)&unix.POLLIN != 0 {
		conn, peer, err := unix.Accept4(fd, unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK)
		if err != nil {
			return fmt.Errorf("accept: %w", err)
		}
		p := pending{Listener: listener.Ref(), Flow: packet.Flow{Peer: packet.AddrPort(peer)}}
		alive, err := p.read(conn)
		unix.Close(conn) // silently, in repair mode
		if err != nil {
			return err
		}
		if alive {
			u.Pending = append(u.Pending, p)
		}
	}
	return nil
}

// read returns false for a connection that the peer has reset.
func (p *pending) read(fd int) (alive bool, err error) {
	raw, err := carry.GetOption(fd, unix.SOL_TCP, unix.TCP_INFO, make([]byte, unix.SizeofTCPInfo))
	i := parseInfo(raw)
	if err != nil || i.State == unix.BPF_TCP_CLOSE {
		return false, err
	}
	s := &socket{fd: fd}
	s.do("getsockname", func() error {
		local, err := unix.Getsockname(fd)
		p.Flow.Local = packet.AddrPort(local)
		return err
	})
	s.set(unix.SOL_SOCKET, unix.SO_OOBINLINE, 1)
	for buf := make([]byte, 4096); ; {
		n, _ := unix.Read(fd, buf)
		if n <= 0 {
			break
		}
		p.Data = append(p.Data, buf[:n]...)
	}
	s.set(unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
	p.Options, p.Window, p.FIN = i.options, i.Snd_wnd, i.State == closeWait
	p.Options.MSS = s.get(unix.SOL_TCP, unix.TCP_MAXSEG) // in repair mode, the one that the peer has announced
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, sendQueue)
	p.Send = s.get(unix.SOL_TCP, unix.TCP_QUEUE_SEQ)
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, receiveQueue)
	p.Receive = s.get(unix.SOL_TCP, unix.TCP_QUEUE_SEQ) - p.length()
	return true, s.err
}

// length is how many sequence numbers the peer has used after its SYN.
func (p pending) length() uint32 {
	if p.FIN {
		return uint32(len(p.Data)) + 1
	}
	return uint32(len(p.Data))
}

// requeue puts connections into their listeners' queues by replaying what their peers have sent, and verifies the result.
func requeue(g *carry.Guest, all []pending) error {
	if len(all) == 0 {
		return nil
	}
	var failed error // the others are still tried: after an abort, each one that is put back counts
	note := func(p pending, err error) {
		if err != nil && failed == nil {
			failed = fmt.Errorf("unaccepted connection %v: %w", p.Flow, err)
		}
	}
	for _, p := range all { // all SYNs first: a listener with a full queue drops them
		note(p, p.open(g))
	}
	for _, p := range all {
		if !p.HalfOpen {
			note(p, g.With(p.Listener, func(fd int) error { return p.complete(g, &socket{fd: fd}) }))
		}
	}
	rows, err := readTable(g)
	now := map[packet.Flow]entry{}
	for _, e := range rows {
		now[e.Flow] = e
	}
	for _, p := range all {
		switch e := now[p.Flow]; {
		case !e.pending() || p.HalfOpen != (e.state == synReceived):
			note(p, errors.New("the listener did not take it"))
		case p.HalfOpen:
		case e.unread != p.length():
			note(p, fmt.Errorf("it has %d of %d bytes", e.unread, p.length()))
		case e.info().ReceiveScale != p.Options.ReceiveScale:
			note(p, errors.New("its window scale differs; give both hosts the same net.core.rmem_max"))
		}
	}
	return errors.Join(err, failed)
}

// open replays the SYN. The listener has to answer with the sequence number that the peer knows, and Linux derives that from a
// predecessor in TIME_WAIT if there is one (tcp_timewait_state_process). Nothing sets the clock, so timestamps stay off.
func (p pending) open(g *carry.Guest) error {
	const reopenDistance = 65535 + 2
	send, receive := p.Send-1-reopenDistance, p.Receive-1-reopenDistance
	if err := newRepaired(g, p.Flow, send-1, receive).finish(nil, true); err != nil {
		return err
	}
	if err := p.Flow.SendTCP(g, packet.Segment{Flags: packet.ACK | packet.FIN, Seq: receive, Ack: send}); err != nil {
		return err
	}
	const nop = 1
	offer := []byte{unix.TCPOPT_MAXSEG, 4, byte(p.Options.MSS >> 8), byte(p.Options.MSS)}
	if p.Options.SACK {
		offer = append(offer, nop, nop, unix.TCPOPT_SACK_PERMITTED, 2)
	}
	if p.Options.Scaling {
		offer = append(offer, nop, unix.TCPOPT_WINDOW, 3, p.Options.SendScale)
	}
	return p.Flow.SendTCP(g, packet.Segment{Flags: packet.SYN, Seq: p.Receive - 1, Window: math.MaxUint16, Options: offer})
}

// complete replays the end of the handshake, and the data.
func (p pending) complete(g *carry.Guest, listener *socket) error {
	const chunk = 16 << 10
	if seconds := listener.get(unix.SOL_TCP, unix.TCP_DEFER_ACCEPT); seconds != 0 {
		listener.set(unix.SOL_TCP, unix.TCP_DEFER_ACCEPT, 0)
		defer listener.set(unix.SOL_TCP, unix.TCP_DEFER_ACCEPT, seconds)
	}
	// The same bytes may take more memory in other packets. The connection inherits the buffer size.
	if size := listener.get(unix.SOL_SOCKET, unix.SO_RCVBUF); 4*p.length() > size {
		locks := listener.get(unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		resize := func(size uint32) {
			listener.set(unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size/2)
			listener.set(unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks)
		}
		resize(4 * p.length())
		defer resize(size)
	}
	s := packet.Segment{Flags: packet.ACK, Seq: p.Receive, Ack: p.Send, Window: uint16(min(p.Window>>p.Options.SendScale, math.MaxUint16))}
	err := errors.Join(listener.err, p.Flow.SendTCP(g, s))
	for s.Data = range slices.Chunk(p.Data, chunk) {
		err = errors.Join(err, p.Flow.SendTCP(g, s))
		s.Seq += uint32(len(s.Data))
	}
	if p.FIN {
		s.Flags, s.Data = packet.ACK|packet.FIN, nil
		err = errors.Join(err, p.Flow.SendTCP(g, s))
	}
	return err
}
