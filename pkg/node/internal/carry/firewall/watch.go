package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// The request that configures a group of the firewall's log, and its attributes. From linux/netfilter/nfnetlink_log.h.
const (
	LogConfigure                                  = unix.NFNL_SUBSYS_ULOG<<8 | 1
	LogBuffer, LogTimeout, LogThreshold, LogFlags = 3, 4, 5, 6
)

// BindLog returns the attributes with which a socket takes a group.
func BindLog(mode byte, size uint32) nlmsg.Attrs {
	const command, bind, copying = 1, 1, 2
	return none.Add(command, []byte{bind}).Add(copying, append(binary.BigEndian.AppendUint32(nil, size), mode, 0))
}

const watchTable = lockTable + "-watch"

// Watch sees the headers of the packets that the container's kernel sends, before any rule and before it asks for the neighbour.
type Watch struct {
	conn  *nlmsg.Conn // it owns the group and the table
	group uint16
}

// NewWatch needs the module nfnetlink_log.
func NewWatch(g *carry.Guest) (*Watch, error) {
	const copyPacket, headers, lastGroup = 2, 128, math.MaxUint16
	w := &Watch{group: lastGroup}
	err := g.Inside(func() (err error) {
		w.conn, err = nlmsg.Open(unix.NETLINK_NETFILTER)
		return err
	})
	if err != nil {
		return nil, err
	}
	for ; ; w.group-- { // EPERM: the container has that one
		if _, err = w.configure(BindLog(copyPacket, headers)); !errors.Is(err, unix.EPERM) || w.group == 0 {
			break
		}
	}
	if err == nil {
		t := ownedTable(watchTable)
		log := expression("log", none.Add(unix.NFTA_LOG_GROUP, binary.BigEndian.AppendUint16(nil, w.group)))
		err = commit(w.conn, append([]nlmsg.Message{t.create()}, t.firstForTCP("out", unix.NF_INET_LOCAL_OUT, log)...)...)
	}
	if err != nil {
		w.Close()
		return nil, fmt.Errorf("watch the container's packets with NFLOG: %w", err)
	}
	return w, nil
}

// configure also has the kernel pass on each packet at once, and returns those that have come.
func (w *Watch) configure(attrs nlmsg.Attrs) ([]nlmsg.Message, error) {
	header := binary.BigEndian.AppendUint16(make([]byte, 2), w.group)
	return w.conn.Ask(nlmsg.Message{Type: LogConfigure, Header: header, Attrs: attrs.AddBE32(LogThreshold, 1)}, len(header))
}

// Packets returns the TCP packets since its last call.
func (w *Watch) Packets() (all [][]byte, err error) {
	const payload = 9
	logged, err := w.configure(nil)
	for _, m := range logged {
		all = append(all, m.Attrs.Get(payload))
	}
	return all, err
}

// Close leaves nothing in the container.
func (w *Watch) Close() { w.conn.Close() }
