package sockets

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// LogGroups is the unit for netlink sockets that the firewall hands packets to. It carries those that get its log (NFLOG), as ulogd's
// do, and refuses those that are asked for verdicts (NFQUEUE).
type LogGroups struct {
	Groups []logGroup

	thresholds map[uint16]uint32 // of the groups that Arm has changed
	arming     bool              // Arm has run
}

type logGroup struct {
	Ref            carry.Ref
	Number         uint16
	Mode           byte
	Range, Timeout uint32
	kernel.LogGroup

	port, waiting uint32
	socket        *carry.Socket
}

const logNumbered = 1 | 2 // flags of linux/netfilter/nfnetlink_log.h

// Name implements [carry.Unit].
func (*LogGroups) Name() string { return "log-groups" }

// registered visits the rows of a table of the firewall, each of which begins with a number and the port of a socket.
func registered(g *carry.Guest, table string, visit func(row string, s *carry.Socket, fd int) error) error {
	netfilter := func(s *carry.Socket) bool { return s.Family == unix.AF_NETLINK && s.Protocol == unix.NETLINK_NETFILTER }
	return g.EachSocket(netfilter, func(s *carry.Socket, fd int) error {
		name, err := unix.Getsockname(fd)
		own, ok := name.(*unix.SockaddrNetlink)
		if !ok {
			return err
		}
		text, err := proc.ReadFile(g.Proc("net/netfilter/" + table)) // EachSocket ignores that a kernel has none
		for row := range strings.Lines(text) {
			if f := strings.Fields(row); len(f) > 1 && f[1] == fmt.Sprint(own.Pid) && err == nil {
				err = visit(row, s, fd)
			}
		}
		return err
	})
}

func logGroups(g *carry.Guest) (all []logGroup, found []cluster.Blocker, err error) {
	err = registered(g, "nfnetlink_log", func(row string, s *carry.Socket, fd int) (err error) {
		l := logGroup{Ref: s.Ref(), socket: s}
		if _, err := fmt.Sscan(row, &l.Number, &l.port, &l.waiting, &l.Mode, &l.Range, &l.Timeout); err != nil {
			return fmt.Errorf("the log group %q: %w", row, err)
		}
		inside, _ := kernel.SocketOf(fd) // LogGroup tells why not
		if l.LogGroup, err = inside.LogGroup(l.Number); err != nil {
			found = append(found, s.Process.Blocker("socket", fmt.Sprintf("receives the firewall's log group %d, which cannot be read: %v", l.Number, err), endIt))
		} else if l.Flags&logNumbered != 0 {
			found = append(found, s.Process.Blocker("socket", fmt.Sprintf("receives the firewall's log group %d with sequence numbers", l.Number), endIt))
		}
		all = append(all, l)
		return nil
	})
	return all, found, errors.Join(err, registered(g, "nfnetlink_queue", func(row string, s *carry.Socket, _ int) error {
		found = append(found, s.Process.Blocker("socket", "decides on the packets of the firewall's queue "+strings.Fields(row)[0]+" (NFQUEUE)", endIt))
		return nil
	}))
}

// Detect implements [carry.Detector].
func (*LogGroups) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	_, found, err := logGroups(g)
	return found, err
}

// configure sends a request through the group's own socket. Only an error is answered.
func configure(fd int, group uint16, attrs nlmsg.Attrs) error {
	request := native.AppendUint32(nil, uint32(unix.SizeofNlMsghdr+4+len(attrs)))
	request = native.AppendUint16(native.AppendUint16(request, firewall.LogConfigure), unix.NLM_F_REQUEST)
	request = binary.BigEndian.AppendUint16(append(request, make([]byte, 8+2)...), group)
	return unix.Sendto(fd, append(request, attrs...), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
}

// Arm has the kernel pass on each packet at once: it collects them for up to a second, and nothing can read or restore those.
func (u *LogGroups) Arm(g *carry.Guest) error {
	g.Refresh()
	all, _, err := logGroups(g)
	u.arming, u.thresholds = true, map[uint16]uint32{}
	if len(all) == 0 || !g.Supported(u) {
		return err
	}
	g.Defer(func() { _ = u.Abort(g) }) // after the commit the sockets are gone
	for _, l := range all {
		u.thresholds[l.Number] = l.Threshold
		err = errors.Join(err, l.socket.With(func(fd int) error { return configure(fd, l.Number, nlmsg.Attrs(nil).AddBE32(firewall.LogThreshold, 1)) }))
	}
	for end := time.Now().Add(2 * time.Second); err == nil && g.Err() == nil && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		var found []cluster.Blocker
		if found, err = u.Busy(g); len(found) == 0 {
			break
		}
	}
	return err
}

// Busy implements [carry.Waiter].
func (u *LogGroups) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	if !u.arming {
		return nil, nil
	}
	all, _, err := logGroups(g)
	for _, l := range all {
		if l.waiting > 0 {
			found = append(found, l.socket.Process.Blocker("socket-busy", fmt.Sprintf("has not yet got all of the firewall's log group %d", l.Number), "try again later"))
		}
	}
	return found, err
}

// Frozen keeps packets away, whose log would wait in the socket.
func (u *LogGroups) Frozen(g *carry.Guest) error {
	if len(u.thresholds) == 0 {
		return nil
	}
	return g.Isolate()
}

// Abort implements [carry.Aborter].
func (u *LogGroups) Abort(g *carry.Guest) error {
	if len(u.thresholds) == 0 {
		return nil
	}
	defer clear(u.thresholds)
	g.Refresh()
	defer g.Refresh()
	all, _, err := logGroups(g)
	for _, l := range all {
		if before, ok := u.thresholds[l.Number]; ok && l.Threshold == 1 {
			err = errors.Join(err, l.socket.With(func(fd int) error {
				return configure(fd, l.Number, nlmsg.Attrs(nil).AddBE32(firewall.LogThreshold, before))
			}))
		}
	}
	return err
}

// Save implements [carry.Saver].
func (u *LogGroups) Save(g *carry.Guest) (err error) {
	var found []cluster.Blocker
	u.Groups, found, err = logGroups(g)
	for i, l := range u.Groups {
		if before, ok := u.thresholds[l.Number]; ok && l.Threshold == 1 {
			u.Groups[i].Threshold = before
		}
		g.Require(u, "the sockets that receive the firewall's log")
	}
	return carry.Refuse(found, err)
}

// Restore implements [carry.Restorer].
func (u *LogGroups) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, l := range u.Groups {
		attrs := firewall.BindLog(l.Mode, l.Range).AddBE32(firewall.LogBuffer, l.Buffer).AddBE32(firewall.LogTimeout, l.Timeout).
			AddBE32(firewall.LogThreshold, l.Threshold).Add(firewall.LogFlags, binary.BigEndian.AppendUint16(nil, l.Flags))
		if err := g.With(l.Ref, func(fd int) error { return configure(fd, l.Number, attrs) }); err != nil {
			return fmt.Errorf("log group %d: %w", l.Number, err)
		}
	}
	return nil
}

// Inventory shows whether the kernel has taken the requests.
func (*LogGroups) Inventory(g *carry.Guest) (lines []string, err error) {
	err = registered(g, "nfnetlink_log", func(row string, s *carry.Socket, _ int) error {
		lines = append(lines, fmt.Sprintf("log group %s of %v", strings.Fields(row)[0], s.Ref()))
		return nil
	})
	return lines, err
}
