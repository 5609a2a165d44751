package conntrack

import (
	"encoding/binary"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// InUse tells whether the calling thread's namespace tracks connections. An agent always has some. Asking by netlink would load the modules.
func InUse() bool {
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	return err == nil && string(count) != "0\n"
}

// PickUp tracks TCP connections as if the source of each had just sent a segment, unless the host knows them. It would take them up by
// itself from an ACK, but to it a FIN is invalid: an idle connection could never be closed.
func PickUp(connections []Tuple) error {
	text, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established")
	timeout, invalid := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32)
	if err := errors.Join(err, invalid); err != nil {
		return err
	}
	return With(func(t Table) error {
		for _, c := range connections {
			m := nlmsg.Message{Type: unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_NEW, Flags: unix.NLM_F_CREATE | unix.NLM_F_EXCL, Header: []byte{unix.AF_INET, 0, 0, 0}}
			if c.Source.Addr().Is6() {
				m.Header[0] = unix.AF_INET6
			}
			m.Attrs = none.Nest(nl.CTA_TUPLE_ORIG, c.tcp()).Nest(nl.CTA_TUPLE_REPLY, Tuple{c.Destination, c.Source}.tcp()).AddBE32(nl.CTA_TIMEOUT, uint32(timeout)).
				Nest(nl.CTA_PROTOINFO, unchecked(none.Add(nl.CTA_PROTOINFO_TCP_STATE, []byte{tcpEstablished})))
			if err := t.c.Do(m); err != nil && !errors.Is(err, unix.EEXIST) {
				return err
			}
		}
		return nil
	})
}

func (t Tuple) tcp() nlmsg.Attrs {
	from, to := uint16(nl.CTA_IP_V4_SRC), uint16(nl.CTA_IP_V4_DST)
	if t.Source.Addr().Is6() {
		from, to = nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	}
	port := func(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }
	return none.Nest(nl.CTA_TUPLE_IP, none.Add(from, t.Source.Addr().AsSlice()).Add(to, t.Destination.Addr().AsSlice())).
		Nest(nl.CTA_TUPLE_PROTO, none.Add(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP}).
			Add(nl.CTA_PROTO_SRC_PORT, port(t.Source.Port())).Add(nl.CTA_PROTO_DST_PORT, port(t.Destination.Port())))
}
