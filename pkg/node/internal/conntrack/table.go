package conntrack

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

const (
	headerSize     = 4 // struct nfgenmsg
	statusReplied  = 1 << 1
	tcpEstablished = 3
)

// Entry is a tracked connection as the kernel dumps it: a header with the address family, then attributes.
type Entry []byte

func (e Entry) attrs() nlmsg.Attrs { return nlmsg.Attrs(e[min(len(e), headerSize):]) }

func (e Entry) message(attrs nlmsg.Attrs) nlmsg.Message {
	return nlmsg.Message{Header: e[:min(len(e), headerSize)], Attrs: attrs}
}

// Tuple is one direction of a connection. Protocols without ports have 0.
type Tuple struct{ Source, Destination netip.AddrPort }

// Flow is what an entry says of a connection.
type Flow struct {
	Protocol                  uint8
	Original, Reply           Tuple
	SourceNAT, DestinationNAT bool
	Open                      bool // TCP: established; others: answered
}

// Flow decodes the entry. What it lacks is zero.
func (e Entry) Flow() Flow {
	a := e.attrs()
	status := a.BigEndian(nl.CTA_STATUS)
	f := Flow{Protocol: uint8(a.Get(nl.CTA_TUPLE_ORIG).Get(nl.CTA_TUPLE_PROTO).BigEndian(nl.CTA_PROTO_NUM)),
		Original: tupleOf(a.Get(nl.CTA_TUPLE_ORIG)), Reply: tupleOf(a.Get(nl.CTA_TUPLE_REPLY)),
		SourceNAT: status&statusSourceNAT != 0, DestinationNAT: status&statusDestinationNAT != 0, Open: status&statusReplied != 0}
	if f.Protocol == unix.IPPROTO_TCP {
		f.Open = a.Get(nl.CTA_PROTOINFO).Get(nl.CTA_PROTOINFO_TCP).BigEndian(nl.CTA_PROTOINFO_TCP_STATE) == tcpEstablished
	}
	return f
}

func tupleOf(a nlmsg.Attrs) Tuple {
	end := func(v4, v6, port uint16) netip.AddrPort {
		ip, ok := netip.AddrFromSlice(a.Get(nl.CTA_TUPLE_IP).Get(v4))
		if !ok {
			ip, _ = netip.AddrFromSlice(a.Get(nl.CTA_TUPLE_IP).Get(v6))
		}
		return netip.AddrPortFrom(ip, uint16(a.Get(nl.CTA_TUPLE_PROTO).BigEndian(port)))
	}
	return Tuple{end(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT), end(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)}
}

// Table is the connection table of a network namespace.
type Table struct{ c *nlmsg.Conn }

// With calls f with the table of the calling thread's namespace.
func With(f func(Table) error) error {
	c, err := nlmsg.Open(unix.NETLINK_NETFILTER)
	if err == nil {
		defer c.Close()
		err = f(Table{c})
	}
	if err != nil {
		return fmt.Errorf("connection tracking (module nf_conntrack_netlink): %w", err)
	}
	return nil
}

// List returns the entries of the default zone that match.
func (t Table) List(match func(Flow) bool) (entries []Entry, err error) {
	all, err := t.c.Dump(DumpRequest(), headerSize)
	for _, m := range all {
		if e := Entry(slices.Concat(m.Header, m.Attrs)); m.Attrs.Get(nl.CTA_ZONE) == nil && match(e.Flow()) {
			entries = append(entries, e)
		}
	}
	return entries, err
}

// Delete removes whatever has an entry's original tuple.
func (t Table) Delete(entries ...Entry) error {
	for _, e := range entries {
		if err := t.delete(e, nl.CTA_TUPLE_ORIG); err != nil {
			return err
		}
	}
	return nil
}

func (t Table) delete(e Entry, tuple uint16) error {
	m := e.message(e.attrs().Only(tuple))
	if len(m.Attrs) == 0 { // that would empty the table
		return unix.EINVAL
	}
	m.Type = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_DELETE
	if err := t.c.Do(m); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// Replace creates an entry of another host, in place of those that have one of its tuples. Its mark and helper were that host's.
func (t Table) Replace(e Entry) (err error) {
	create := CreateRequest(e.message(e.attrs().Without(nl.CTA_MARK, nl.CTA_ZONE, ctaHelp)))
	if f := e.Flow(); f.Protocol == unix.IPPROTO_TCP || f.Protocol == unix.IPPROTO_UDP {
		// An end without a range would get another port if its tuple is taken, and no error would tell.
		reply := e.attrs().Get(nl.CTA_TUPLE_REPLY)
		create.Attrs = create.Attrs.Without(ctaNATSource, ctaNATDestination).
			Nest(ctaNATSource, natRange(reply, nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)).
			Nest(ctaNATDestination, natRange(reply, nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT))
	}
	for range 4 { // with br_netfilter, a packet that passes may be faster
		if err = t.c.Do(create); !errors.Is(err, unix.EEXIST) {
			break
		}
		if err := errors.Join(t.delete(e, nl.CTA_TUPLE_ORIG), t.delete(e, nl.CTA_TUPLE_REPLY)); err != nil {
			return err
		}
	}
	return err
}
