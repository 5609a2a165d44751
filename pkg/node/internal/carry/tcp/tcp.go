// Package tcp has the units for the connections that CRIU cannot dump because no descriptor leads to them: those that are
// half open or wait for accept, and those that were closed and still have something to send.
package tcp

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// Unowned is the unit for connections without a descriptor. It first gives them a moment to finish by themselves.
type Unowned struct {
	Pending []pending
	Orphans []orphan
}

// Name implements [carry.Unit].
func (*Unowned) Name() string { return "tcp" }

// Limits of what is carried during the downtime.
const (
	maxConnections = 4096
	maxBytes       = 128 << 20
)

// blocker attributes a reason to the owner of a connection, or else to whoever listens on its port.
func blocker(g *carry.Guest, e entry, code, reason, remedy string) cluster.Blocker {
	type key struct{}
	type id struct {
		inode uint32
		port  uint16
	}
	owners, _ := carry.Snapshot(g, key{}, func() (map[id]*carry.Process, error) {
		owners := map[id]*carry.Process{}
		sockets, err := g.Sockets()
		for _, s := range sockets {
			owners[id{inode: uint32(s.Inode)}] = s.Process
		}
		all, _ := table(g) // e is from it
		for _, l := range all {
			if l.state == listening {
				owners[id{port: l.Local.Port()}] = owners[id{inode: l.inode}]
			}
		}
		return owners, err
	})
	if p := cmp.Or(owners[id{inode: e.inode}], owners[id{port: e.Local.Port()}]); p != nil {
		return p.Blocker(code, reason, remedy)
	}
	return cluster.Blocker{Code: code, Reason: "it " + reason, Remedy: remedy}
}

// Detect finds sockets with keys in the kernel.
func (*Unowned) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := table(g)
	for _, e := range all {
		var what string
		if e.attrs.Get(diagMD5) != nil {
			what = "TCP MD5 signatures"
		} else if ulp := e.attrs.Get(diagULP); ulp != nil {
			what = "the kernel's " + ulp.Text(1) + " layer"
		} else {
			continue
		}
		found = append(found, blocker(g, e, "socket", fmt.Sprintf("uses %s on %v", what, e.Local), "turn that off, or "+carry.RestartRemedy))
	}
	return found, err
}

// Busy implements [carry.Waiter].
func (u *Unowned) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := table(g)
	isDiverted := diverted(all)
	all = slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !e.pending() && (!e.orphaned() || e.unacked <= 1 || e.abandoned()) })
	size := 0
	for _, e := range all {
		size += int(e.unread + e.unacked)
	}
	waitForAll := g.Patient || !g.Supported(u) || len(all) > maxConnections || size > maxBytes
	for _, e := range all {
		if !waitForAll && e.device == 0 && !e.inFlight() && !isDiverted(e) {
			continue
		}
		reason := "has closed the TCP connection %v, which is still sending"
		if e.pending() {
			reason = "has not accepted the TCP connection %v"
		}
		found = append(found, blocker(g, e, "tcp-busy", fmt.Sprintf(reason, e.Flow), "try again later"))
	}
	return found, err
}

// Frozen takes the connections out of the kernel. Orphans are put back at once, the others after an abort: CRIU refuses a
// listener with a queue.
func (u *Unowned) Frozen(g *carry.Guest) error {
	all, err := table(g)
	if err := carry.Refuse(u.Detect(g)); err != nil {
		return err
	}
	queued := func(e entry) bool { return e.state == listening && e.unread > 0 }
	if err != nil || !g.Supported(u) || !slices.ContainsFunc(all, func(e entry) bool { return e.inode == 0 || queued(e) }) {
		return err
	}
	if err := lockSource(g); err != nil {
		return err
	}
	if all, err = readTable(g); err != nil { // timers may have changed it until the lock
		return err
	}
	capture, err := packet.NewCapture(g)
	if err != nil {
		return err
	}
	defer capture.Close()
	if err := u.takeOrphans(g, capture, all); err != nil {
		return err
	}
	return u.takePending(g, capture, all)
}

// Abort implements [carry.Aborter].
func (u *Unowned) Abort(g *carry.Guest) error {
	defer func() { u.Pending = nil }()
	return requeue(g, u.Pending)
}

// Restore implements [carry.Restorer].
func (u *Unowned) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, o := range u.Orphans {
		if err := o.restore(g); err != nil {
			return fmt.Errorf("closed connection %v: %w", o.Flow, err)
		}
	}
	return requeue(g, u.Pending)
}

// outgoing is a [packet.Capture] or a [packet.Watch].
type outgoing interface {
	Flush()
	Next(packet.Flow, time.Time) (packet.Segment, error)
}

// question is a segment outside the window, which TCP answers with an acknowledgment. One with data is exempt from the rate limit.
func (e entry) question() packet.Segment {
	if e.state == synReceived { // there, a wrong acknowledgment is answered with a reset
		return packet.Segment{Data: []byte{0}}
	}
	return packet.Segment{Flags: packet.ACK, Data: []byte{0}}
}

// probe learns a connection's sequence numbers.
func probe(g *carry.Guest, capture outgoing, e entry) (s packet.Segment, err error) {
	capture.Flush()
	if err := e.SendTCP(g, e.question()); errors.Is(err, unix.EPERM) {
		return s, packet.ErrSilent
	} else if err != nil {
		return s, err
	}
	for deadline := time.Now().Add(5 * time.Millisecond); err == nil && (s.Flags&(packet.SYN|packet.FIN|packet.RST|packet.ACK) != packet.ACK || len(s.Data) > 0); {
		s, err = capture.Next(e.Flow, deadline)
	}
	return s, err
}
