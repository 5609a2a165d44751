package tcp

import (
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// orphan is a connection that its owner has closed.
type orphan struct {
	Flow          packet.Flow
	Options       options
	Send, Receive uint32 // the sequence numbers of Data, and of what the peer sends next
	Timestamps    bool
	Clock         uint32
	Data          []byte // not sent yet; the FIN follows
	FINSent       bool
	FINAcked      bool
}

// takeOrphans also takes those that have nothing left to send, as far as it can: without them the peer gets a reset after
// the last byte.
func (u *Unowned) takeOrphans(g *carry.Guest, capture *packet.Capture, all []entry) error {
	answering := true
	for _, e := range all {
		optional := e.unacked <= 1
		if !e.orphaned() || e.abandoned() || optional && (!answering || e.device != 0 || len(u.Orphans) >= maxConnections) {
			continue
		}
		o, err := takeOrphan(g, capture, e)
		switch {
		case err == nil:
			u.Orphans = append(u.Orphans, o)
		case optional && errors.Is(err, packet.ErrSilent):
			answering = false
		default:
			return fmt.Errorf("closed connection %v: %w", e.Flow, err)
		}
	}
	return nil
}

func takeOrphan(g *carry.Guest, capture *packet.Capture, e entry) (orphan, error) {
	i := e.info()
	o := orphan{Flow: e.Flow, Options: i.options, FINSent: i.Notsent_bytes == 0, FINAcked: e.state == finWait2}
	if e.inFlight() {
		return o, errors.New("it has just sent data; try again")
	}
	answer, err := probe(g, capture, e)
	if err != nil {
		return o, err
	}
	o.Send, o.Receive = answer.Seq, answer.Ack
	o.Clock, o.Timestamps = answer.Timestamp()
	if o.FINSent {
		o.Send--
	}
	if e.unacked <= 1 {
		return o, nil
	}
	if err := o.pull(g, capture, int(e.unacked)-1); err != nil {
		return o, err
	}
	return o, o.restore(g)
}

// pull reads the send queue by acknowledging in the peer's place, and then resets the spent socket.
func (o *orphan) pull(g *carry.Guest, capture *packet.Capture, size int) error {
	for len(o.Data) < size {
		next := o.Send + uint32(len(o.Data))
		if err := o.Flow.SendTCP(g, packet.Segment{Flags: packet.ACK, Seq: o.Receive, Ack: next, Window: math.MaxUint16}); err != nil {
			return err
		}
		for deadline := time.Now().Add(2 * time.Second); ; {
			s, err := capture.Next(o.Flow, deadline)
			if err != nil {
				return err
			}
			if known := next - s.Seq; known < uint32(len(s.Data)) {
				o.Data = append(o.Data, s.Data[known:]...)
				break
			}
		}
	}
	return o.Flow.SendTCP(g, packet.Segment{Flags: packet.RST, Seq: o.Receive})
}

func (o orphan) restore(g *carry.Guest) error {
	s := newRepaired(g, o.Flow, o.Send, o.Receive)
	negotiated := []uint32{unix.TCPOPT_MAXSEG, max(o.Options.MSS, unix.TCP_MSS_DEFAULT)}
	if o.Options.SACK {
		negotiated = append(negotiated, unix.TCPOPT_SACK_PERMITTED, 0)
	}
	if o.Options.Scaling {
		negotiated = append(negotiated, unix.TCPOPT_WINDOW, uint32(o.Options.SendScale)|uint32(o.Options.ReceiveScale)<<16)
	}
	if o.Timestamps {
		negotiated = append(negotiated, unix.TCPOPT_TIMESTAMP, 0)
		s.set(unix.SOL_TCP, unix.TCP_TIMESTAMP, (o.Clock+2)&^1) // the lowest bit would select microseconds
	}
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_OPTIONS, negotiated...)
	// The window begins closed: what is sent before the network is back would be lost.
	s.set(unix.SOL_TCP, unix.TCP_REPAIR_WINDOW, o.Receive-1, 0, math.MaxUint16, math.MaxUint16, o.Receive)
	if err := s.finish(o.Data, o.FINSent); err != nil || !o.FINAcked {
		return err
	}
	return o.Flow.SendTCP(g, packet.Segment{Flags: packet.ACK, Seq: o.Receive, Ack: o.Send + 1})
}
