package sockets

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Options that package unix does not name.
const (
	soRcvPriority, soInq, soRightsNoTrunc                      = 82, 84, 85
	ipv6FlowInfo, ipv6RecvErrRFC4884, ipv6FlowInfoSend         = 11, 31, 33
	ipv6FlowLabelManager                                       = 32
	tcpAddKey, tcpDeleteKey, tcpKeyInfo, tcpKeys, tcpKeyRepair = 38, 39, 40, 41, 42
	tcpIsMPTCP, tcpRTOMax, tcpRTOMin, tcpDelayedACKMax         = 43, 44, 45, 46
	udpLiteSendCoverage, udpLiteReceiveCoverage                = 10, 11
	rawFilter                                                  = 1 // ICMP_FILTER and ICMPV6_FILTER
)

// optionNames are, by level, the options that CRIU 4.2 drops for some or all sockets, and that can be set to what was read.
// They are restored in this order.
var optionNames = map[int][]int{
	unix.SOL_SOCKET: {
		unix.SO_TIMESTAMP, unix.SO_TIMESTAMPNS, unix.SO_TIMESTAMPING, unix.SO_RXQ_OVFL, unix.SO_BUSY_POLL, unix.SO_PREFER_BUSY_POLL,
		unix.SO_MAX_PACING_RATE, unix.SO_ZEROCOPY, unix.SO_SELECT_ERR_QUEUE, unix.SO_LOCK_FILTER, unix.SO_TXTIME, unix.SO_RCVMARK,
		unix.SO_PASSPIDFD, unix.SO_PASSRIGHTS, unix.SO_DEBUG, unix.SO_PRIORITY, soRcvPriority, unix.SO_NOFCS, unix.SO_WIFI_STATUS,
		unix.SO_TXREHASH, unix.SO_TIMESTAMP_NEW, unix.SO_TIMESTAMPNS_NEW, unix.SO_TIMESTAMPING_NEW,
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
		unix.IPV6_CHECKSUM, unix.IPV6_2292HOPOPTS, unix.IPV6_2292DSTOPTS, unix.IPV6_2292RTHDR, unix.IPV6_RTHDRDSTOPTS, ipv6FlowInfo,
		ipv6FlowInfoSend, ipv6RecvErrRFC4884, unix.IPV6_TRANSPARENT, unix.IPV6_ROUTER_ALERT_ISOLATE,
	},
	unix.SOL_TCP: {
		unix.TCP_CONGESTION, unix.TCP_DEFER_ACCEPT, unix.TCP_USER_TIMEOUT, unix.TCP_NOTSENT_LOWAT, unix.TCP_SYNCNT, unix.TCP_LINGER2,
		unix.TCP_THIN_LINEAR_TIMEOUTS, unix.TCP_SAVE_SYN, unix.TCP_INQ, unix.TCP_TX_DELAY,
		unix.TCP_FASTOPEN, unix.TCP_FASTOPEN_CONNECT, unix.TCP_FASTOPEN_NO_COOKIE, unix.TCP_MAXSEG, unix.TCP_WINDOW_CLAMP,
		unix.TCP_FASTOPEN_KEY, tcpRTOMax, tcpRTOMin, tcpDelayedACKMax,
	},
	unix.SOL_UDP:    {unix.UDP_CORK, unix.UDP_SEGMENT, unix.UDP_GRO, unix.UDP_NO_CHECK6_TX, unix.UDP_NO_CHECK6_RX, udpLiteSendCoverage, udpLiteReceiveCoverage},
	unix.SOL_PACKET: {unix.PACKET_IGNORE_OUTGOING, unix.PACKET_QDISC_BYPASS, unix.PACKET_TX_HAS_OFF, unix.PACKET_VNET_HDR_SZ}, // all 0 at first
	unix.SOL_NETLINK: {
		unix.NETLINK_PKTINFO, unix.NETLINK_BROADCAST_ERROR, unix.NETLINK_NO_ENOBUFS, unix.NETLINK_CAP_ACK, unix.NETLINK_EXT_ACK,
		unix.NETLINK_GET_STRICT_CHK, unix.NETLINK_LISTEN_ALL_NSID,
	},
}

// notCompared are, by level, the other options whose difference from a new socket's is no blocker. Any number in neither table is one.
var notCompared = map[int][]int{
	unix.SOL_SOCKET: {
		// CRIU carries them.
		unix.SO_REUSEADDR, unix.SO_REUSEPORT, unix.SO_DONTROUTE, unix.SO_BROADCAST, unix.SO_SNDBUF, unix.SO_RCVBUF, unix.SO_BUF_LOCK,
		unix.SO_KEEPALIVE, unix.SO_OOBINLINE, unix.SO_NO_CHECK, unix.SO_LINGER, unix.SO_PASSCRED, unix.SO_PASSSEC, unix.SO_RCVLOWAT,
		unix.SO_RCVTIMEO, unix.SO_SNDTIMEO, unix.SO_RCVTIMEO_NEW, unix.SO_SNDTIMEO_NEW, unix.SO_BINDTODEVICE, unix.SO_BINDTOIFINDEX,
		unix.SO_GET_FILTER, unix.SO_MARK, unix.SO_PEEK_OFF,
		// They describe or measure it.
		unix.SO_TYPE, unix.SO_PROTOCOL, unix.SO_DOMAIN, unix.SO_ACCEPTCONN, unix.SO_PEERNAME, unix.SO_PEERCRED, unix.SO_PEERSEC,
		unix.SO_PEERGROUPS, unix.SO_MEMINFO, unix.SO_INCOMING_CPU, unix.SO_INCOMING_NAPI_ID, unix.SO_NETNS_COOKIE,
		// Reading them changes something.
		unix.SO_ERROR, unix.SO_COOKIE, unix.SO_PEERPIDFD,
	},
	unix.SOL_IP: {
		unix.IP_HDRINCL, unix.IP_NODEFRAG, unix.IP_FREEBIND, // CRIU's
		unix.IP_MTU, unix.IP_PROTOCOL, unix.IP_PKTOPTIONS, unix.IP_MSFILTER, unix.MCAST_MSFILTER,
		64, 65, 66, 67, 80, 83, 96, 97, 98, 99, 128, 129, 130, 131, // the firewall's
	},
	unix.SOL_IPV6: {
		unix.IPV6_V6ONLY, unix.IPV6_HDRINCL, unix.IPV6_FREEBIND, unix.IPV6_RECVPKTINFO, // CRIU's
		unix.IPV6_ADDRFORM, unix.IPV6_MTU, unix.IPV6_PATHMTU, unix.IPV6_2292PKTOPTIONS, ipv6FlowLabelManager, unix.MCAST_MSFILTER,
		64, 65, 68, 69, 80, // the firewall's
	},
	unix.SOL_TCP: {
		unix.TCP_NODELAY, unix.TCP_CORK, unix.TCP_KEEPIDLE, unix.TCP_KEEPINTVL, unix.TCP_KEEPCNT, // CRIU's
		unix.TCP_INFO, unix.TCP_CC_INFO, unix.TCP_QUICKACK, unix.TCP_TIMESTAMP, tcpIsMPTCP,
		unix.TCP_REPAIR_QUEUE, unix.TCP_QUEUE_SEQ, unix.TCP_REPAIR_WINDOW, // only in repair mode, which is compared
		unix.TCP_ULP, unix.TCP_SAVED_SYN, tcpAddKey, tcpDeleteKey, tcpKeyInfo, tcpKeys, tcpKeyRepair, // refused in other ways
		unix.TCP_ZEROCOPY_RECEIVE,
	},
	unix.SOL_RAW:     {rawFilter, unix.IPV6_CHECKSUM, unix.IPV6_HDRINCL}, // as of SOL_IPV6
	unix.SOL_ICMPV6:  {rawFilter},
	unix.SOL_NETLINK: {unix.NETLINK_LIST_MEMBERSHIPS},
	unix.SOL_PACKET: {
		unix.PACKET_VERSION, unix.PACKET_RESERVE, unix.PACKET_TIMESTAMP, unix.PACKET_COPY_THRESH, unix.PACKET_AUXDATA, unix.PACKET_ORIGDEV,
		unix.PACKET_VNET_HDR, unix.PACKET_LOSS, unix.PACKET_FANOUT, // CRIU's
		unix.PACKET_STATISTICS, unix.PACKET_ROLLOVER_STATS, unix.PACKET_HDRLEN,
	},
}

// lastOption is the highest number that is tried. Those of multicast routing follow, which belong to the namespace.
const lastOption = 199

// optional are the options that some supported kernels lack.
var optional = []option{
	{Level: unix.SOL_SOCKET, Name: unix.SO_PASSPIDFD}, {Level: unix.SOL_SOCKET, Name: soRcvPriority}, {Level: unix.SOL_SOCKET, Name: unix.SO_PASSRIGHTS},
	{Level: unix.SOL_SOCKET, Name: soInq}, {Level: unix.SOL_SOCKET, Name: soRightsNoTrunc}, {Level: unix.SOL_IP, Name: unix.IP_LOCAL_PORT_RANGE},
	{Level: unix.SOL_TCP, Name: tcpRTOMax}, {Level: unix.SOL_TCP, Name: tcpRTOMin}, {Level: unix.SOL_TCP, Name: tcpDelayedACKMax},
}

// levels puts SOL_SOCKET last, because IP_TOS overwrites SO_PRIORITY.
func levels(k carry.Kind) (all []int) {
	switch k.Family {
	case unix.AF_NETLINK:
		all = []int{unix.SOL_NETLINK}
	case unix.AF_PACKET:
		all = []int{unix.SOL_PACKET}
	case unix.AF_INET:
		all = []int{unix.SOL_IP}
	case unix.AF_INET6:
		all = []int{unix.SOL_IP, unix.SOL_IPV6}
	}
	switch {
	case k.TCP():
		all = append(all, unix.SOL_TCP)
	case isRaw(k):
		all = append(all, unix.SOL_RAW, unix.SOL_ICMPV6)
	case k.IP() && !isPing(k):
		all = append(all, unix.SOL_UDP) // UDP-Lite answers to it too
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
