package sockets

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// optionNames are, by level, the options that CRIU 4.2 drops for some or all sockets, and that can be set to what was read.
// They are restored in this order.
var optionNames = map[int][]int{
	unix.SOL_SOCKET: {
		unix.SO_TIMESTAMP, unix.SO_TIMESTAMPNS, unix.SO_TIMESTAMPING, unix.SO_RXQ_OVFL, unix.SO_BUSY_POLL, unix.SO_PREFER_BUSY_POLL,
		unix.SO_MAX_PACING_RATE, unix.SO_ZEROCOPY, unix.SO_SELECT_ERR_QUEUE, unix.SO_LOCK_FILTER, unix.SO_TXTIME, unix.SO_RCVMARK,
		unix.SO_PASSPIDFD, unix.SO_PASSRIGHTS, unix.SO_DEBUG, unix.SO_PRIORITY,
	},
	unix.SOL_IP: {
		unix.IP_TOS, unix.IP_TTL, unix.IP_PKTINFO, unix.IP_OPTIONS, unix.IP_RECVOPTS, unix.IP_RETOPTS, unix.IP_MTU_DISCOVER,
		unix.IP_RECVERR, unix.IP_RECVERR_RFC4884, unix.IP_RECVTTL, unix.IP_RECVTOS, unix.IP_TRANSPARENT, unix.IP_RECVORIGDSTADDR,
		unix.IP_MINTTL, unix.IP_CHECKSUM, unix.IP_BIND_ADDRESS_NO_PORT, unix.IP_RECVFRAGSIZE, unix.IP_LOCAL_PORT_RANGE, unix.IP_PASSSEC,
		unix.IP_MULTICAST_IF, unix.IP_MULTICAST_TTL, unix.IP_MULTICAST_LOOP, unix.IP_MULTICAST_ALL, unix.IP_UNICAST_IF,
	},
	unix.SOL_IPV6: {
		unix.IPV6_UNICAST_HOPS, unix.IPV6_TCLASS, unix.IPV6_MTU_DISCOVER, unix.IPV6_RECVERR, unix.IPV6_RECVHOPLIMIT,
		unix.IPV6_RECVTCLASS, unix.IPV6_RECVHOPOPTS, unix.IPV6_RECVDSTOPTS, unix.IPV6_RECVRTHDR, unix.IPV6_RECVPATHMTU,
		unix.IPV6_DONTFRAG, unix.IPV6_RECVORIGDSTADDR, unix.IPV6_MINHOPCOUNT, unix.IPV6_ADDR_PREFERENCES, unix.IPV6_AUTOFLOWLABEL,
		unix.IPV6_RECVFRAGSIZE, unix.IPV6_2292PKTINFO, unix.IPV6_2292HOPLIMIT, unix.IPV6_HOPOPTS, unix.IPV6_DSTOPTS, unix.IPV6_RTHDR,
		unix.IPV6_MULTICAST_IF, unix.IPV6_MULTICAST_HOPS, unix.IPV6_MULTICAST_LOOP, unix.IPV6_MULTICAST_ALL, unix.IPV6_UNICAST_IF,
		unix.IPV6_CHECKSUM,
	},
	unix.SOL_TCP: {
		unix.TCP_CONGESTION, unix.TCP_DEFER_ACCEPT, unix.TCP_USER_TIMEOUT, unix.TCP_NOTSENT_LOWAT, unix.TCP_SYNCNT, unix.TCP_LINGER2,
		unix.TCP_THIN_LINEAR_TIMEOUTS, unix.TCP_SAVE_SYN, unix.TCP_INQ, unix.TCP_TX_DELAY,
		unix.TCP_FASTOPEN, unix.TCP_FASTOPEN_CONNECT, unix.TCP_FASTOPEN_NO_COOKIE, unix.TCP_MAXSEG, unix.TCP_WINDOW_CLAMP,
	},
	unix.SOL_UDP:    {unix.UDP_CORK, unix.UDP_SEGMENT, unix.UDP_GRO, unix.UDP_NO_CHECK6_TX, unix.UDP_NO_CHECK6_RX},
	unix.SOL_PACKET: {unix.PACKET_IGNORE_OUTGOING, unix.PACKET_QDISC_BYPASS, unix.PACKET_TX_HAS_OFF}, // all 0 at first
	unix.SOL_NETLINK: {
		unix.NETLINK_PKTINFO, unix.NETLINK_BROADCAST_ERROR, unix.NETLINK_NO_ENOBUFS, unix.NETLINK_CAP_ACK, unix.NETLINK_EXT_ACK,
		unix.NETLINK_GET_STRICT_CHK,
	},
}

// levels puts SOL_SOCKET last, because IP_TOS overwrites SO_PRIORITY.
func levels(k carry.Kind) (all []int) {
	switch k.Family {
	case unix.AF_NETLINK:
		all = []int{unix.SOL_NETLINK}
	case unix.AF_INET:
		all = []int{unix.SOL_IP}
	case unix.AF_INET6:
		all = []int{unix.SOL_IP, unix.SOL_IPV6}
	}
	if k.IP() && k.Type != unix.SOCK_RAW {
		all = append(all, k.Protocol)
	}
	return append(all, unix.SOL_SOCKET)
}

// derived tells whether a TCP socket's value of an option comes from the kernel rather than from its owner.
func (o option) derived(state byte) bool {
	switch o.Level {
	case unix.SOL_IP:
		return o.Name == unix.IP_MULTICAST_TTL || o.Name == unix.IP_MULTICAST_IF
	case unix.SOL_IPV6:
		return o.Name == unix.IPV6_MULTICAST_HOPS || o.Name == unix.IPV6_MULTICAST_IF
	case unix.SOL_TCP:
		switch o.Name {
		case unix.TCP_MAXSEG, unix.TCP_WINDOW_CLAMP:
			return state != unix.BPF_TCP_LISTEN
		case unix.TCP_FASTOPEN, unix.TCP_FASTOPEN_CONNECT, unix.TCP_FASTOPEN_NO_COOKIE:
			return state != unix.BPF_TCP_LISTEN && state != unix.BPF_TCP_CLOSE
		}
	}
	return false
}
