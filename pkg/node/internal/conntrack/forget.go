package conntrack

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// States of enum tcp_conntrack, after tcpEstablished.
const tcpFinWait, tcpCloseWait = 4, 5

// Forget makes the host forget how far the TCP connections of some addresses have come. Their packets pass other hosts for a time, and
// would be invalid here afterwards.
//
// An open connection keeps its entry, without the check of sequence numbers. The host may be one of its ends, translate it, or admit only
// one direction, and then could not pick it up again. The entry of one that was opening or has closed is deleted, unless it is translated.
func Forget(addresses []netip.Prefix) error {
	if len(addresses) == 0 || !InUse() {
		return nil
	}
	concerns := func(t Tuple) bool {
		return slices.ContainsFunc(addresses, func(p netip.Prefix) bool { return p.Contains(t.Source.Addr()) || p.Contains(t.Destination.Addr()) })
	}
	return With(func(t Table) error {
		all, err := t.c.Dump(DumpRequest(), headerSize)
		for _, m := range all {
			e := Entry(slices.Concat(m.Header, m.Attrs))
			f := e.Flow()
			if f.Protocol != unix.IPPROTO_TCP || !concerns(f.Original) && !concerns(f.Reply) {
				continue
			}
			request := e.message(m.Attrs.Only(nl.CTA_TUPLE_ORIG, nl.CTA_ZONE))
			request.Type = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_DELETE
			state := m.Attrs.Get(nl.CTA_PROTOINFO).Get(nl.CTA_PROTOINFO_TCP).BigEndian(nl.CTA_PROTOINFO_TCP_STATE)
			if f.Open || state == tcpFinWait || state == tcpCloseWait || f.SourceNAT || f.DestinationNAT {
				request.Type, request.Attrs = unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_NEW, request.Attrs.Nest(nl.CTA_PROTOINFO, unchecked(none))
			}
			if err := t.c.Do(request); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
		return err
	})
}
