// Package conntrack moves tracked connections from one network namespace to another, with their address translation. It replays the
// kernel's dumps: the typed libraries cannot set CTA_NAT_SRC or CTA_NAT_DST, without which the kernel translates nothing.
package conntrack

import (
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// From linux/netfilter/nfnetlink_conntrack.h, nf_conntrack_common.h and nf_conntrack_tcp.h.
const (
	ctaHelp, ctaNATSource, ctaNATDestination, ctaSeqAdjOrig, ctaSeqAdjReply = 5, 6, 13, 15, 16
	natMinIPv4, natProto, natMinIPv6, natMinPort                            = 1, 3, 4, 1
	protoICMPID, protoICMPv6ID                                              = 4, 7

	statusExpected, statusSourceNAT, statusDestinationNAT, statusDying = 1 << 0, 1 << 4, 1 << 5, 1 << 9
	tcpBeLiberal                                                       = 8
)

// none begins a list of attributes.
var none nlmsg.Attrs

// DumpRequest lists the entries of all families.
func DumpRequest() nlmsg.Message {
	return nlmsg.Message{Type: unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET, Header: []byte{unix.AF_UNSPEC, 0, 0, 0}}
}

// CreateRequest creates a dumped entry. The kernel answers EEXIST if it has one with either of its tuples.
func CreateRequest(m nlmsg.Message) nlmsg.Message {
	m.Type, m.Flags = unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_CREATE|unix.NLM_F_EXCL
	m.Attrs = connectionRequest(m.Attrs)
	return m
}

// connectionRequest turns a dumped entry into the request that creates it.
func connectionRequest(entry nlmsg.Attrs) nlmsg.Attrs {
	status := uint32(entry.BigEndian(nl.CTA_STATUS))
	out := entry.Only(nl.CTA_TUPLE_ORIG, nl.CTA_TIMEOUT, nl.CTA_MARK, nl.CTA_ZONE, ctaHelp, ctaSeqAdjOrig, ctaSeqAdjReply).
		AddBE32(nl.CTA_STATUS, status&^(statusExpected|statusDying))
	if tcp := entry.Get(nl.CTA_PROTOINFO).Get(nl.CTA_PROTOINFO_TCP); tcp != nil {
		out = out.Nest(nl.CTA_PROTOINFO, unchecked(tcp.Only(nl.CTA_PROTOINFO_TCP_STATE))) // a dump lacks the windows that a strict check needs
	}
	reply := entry.Get(nl.CTA_TUPLE_REPLY)
	if status&statusSourceNAT != 0 {
		out = out.Nest(ctaNATSource, natRange(reply, nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT))
	}
	if status&statusDestinationNAT != 0 {
		out = out.Nest(ctaNATDestination, natRange(reply, nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT))
	}
	if status&(statusSourceNAT|statusDestinationNAT) != 0 { // the kernel sets NAT up only if that changes the tuple
		reply = untranslated(entry.Get(nl.CTA_TUPLE_ORIG), reply)
	}
	return out.Nest(nl.CTA_TUPLE_REPLY, reply)
}

// unchecked is the protocol's part of an entry whose sequence numbers are not checked.
func unchecked(tcp nlmsg.Attrs) nlmsg.Attrs {
	liberal := []byte{tcpBeLiberal, tcpBeLiberal} // the flags and their mask
	return none.Nest(nl.CTA_PROTOINFO_TCP, tcp.Add(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, liberal).Add(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, liberal))
}

// natRange is the range with only one end of a tuple in it.
func natRange(tuple nlmsg.Attrs, v4, v6, port uint16) nlmsg.Attrs {
	addresses := tuple.Get(nl.CTA_TUPLE_IP)
	out := rename(addresses, map[uint16]uint16{v4: natMinIPv4, v6: natMinIPv6})
	return out.Nest(natProto, rename(tuple.Get(nl.CTA_TUPLE_PROTO), map[uint16]uint16{port: natMinPort, protoICMPID: natMinPort, protoICMPv6ID: natMinPort}))
}

// untranslated is the reply tuple that a connection would have without NAT.
func untranslated(orig, reply nlmsg.Attrs) nlmsg.Attrs {
	addresses := rename(orig.Get(nl.CTA_TUPLE_IP), map[uint16]uint16{
		nl.CTA_IP_V4_SRC: nl.CTA_IP_V4_DST, nl.CTA_IP_V4_DST: nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC: nl.CTA_IP_V6_DST, nl.CTA_IP_V6_DST: nl.CTA_IP_V6_SRC,
	})
	ports := rename(orig.Get(nl.CTA_TUPLE_PROTO), map[uint16]uint16{
		nl.CTA_PROTO_SRC_PORT: nl.CTA_PROTO_DST_PORT, nl.CTA_PROTO_DST_PORT: nl.CTA_PROTO_SRC_PORT, protoICMPID: protoICMPID, protoICMPv6ID: protoICMPv6ID,
	})
	rest := reply.Get(nl.CTA_TUPLE_PROTO).Without(nl.CTA_PROTO_SRC_PORT, nl.CTA_PROTO_DST_PORT, protoICMPID, protoICMPv6ID)
	return reply.Without(nl.CTA_TUPLE_IP, nl.CTA_TUPLE_PROTO).Nest(nl.CTA_TUPLE_IP, addresses).Nest(nl.CTA_TUPLE_PROTO, append(rest, ports...))
}

// rename returns the attributes that types lists, under their new types.
func rename(attrs nlmsg.Attrs, types map[uint16]uint16) (out nlmsg.Attrs) {
	for a := range attrs.All {
		if typ, ok := types[a.Type]; ok {
			out = out.Add(typ, a.Value)
		}
	}
	return out
}
