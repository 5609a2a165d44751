package main

import "regexp"

// A rule takes names from a header: the constants that match name and not except, or the members of the enum that begins with first.
// Of names with one number, the first stands for all.
type rule struct {
	area, group, header string
	name, except, first string
}

const (
	netfilterOptions = `_SO_[SG]ET_`
	extendedFlags    = `^NTF_EXT_(MANAGED|LOCKED|EXT_)`
	notAMember       = `^__|_(UNSPEC|MAX|CNT)$`
)

var rules = []rule{
	{area: "syscall", header: "asm/unistd_64.h", name: `^__NR_`},
	{area: "prctl", header: "linux/prctl.h", name: `^PR_`, except: `_(MASK|SHIFT|ANY|ONEXEC|INHERIT)$|^PR_(FP_EXC|PAC_AP|MTE|SPEC_|PMLEN|UNALIGN|TIMING|ENDIAN|PPC_DEXCR|SYS_DISPATCH|SET_VMA_|MCE_KILL_(CLEAR|LATE)|SCHED_CORE_|RISCV_(CTX|SCOPE|V_VSTATE)|TIMER_CREATE_RESTORE_IDS_|CFI_)`},
	{area: "prctl", header: "asm/prctl.h", name: `^ARCH_`, except: `^ARCH_XCOMP_TILE|^ARCH_SHSTK_(SHSTK|WRSS)$`},
	{area: "fcntl", header: "asm-generic/fcntl.h", name: `^F_`, except: `^F_(OWNER_|LINUX_|..LCK$)|64$`},
	{area: "fcntl", header: "linux/fcntl.h", name: `^F_`, except: `^F_SEAL_`},
	{area: "madvise", header: "asm-generic/mman-common.h", name: `^MADV_`},

	{area: "sockopt", group: "SOL_SOCKET", header: "asm-generic/socket.h", name: `^SO_`},
	{area: "sockopt", group: "SOL_IP", header: "linux/in.h", name: `^(IP|MCAST)_`, except: `PMTUDISC|DEFAULT|CLUDE$`},
	{area: "sockopt", group: "SOL_IP", header: "linux/mroute.h", name: `^MRT_`, except: `^MRT_(BASE|MAX|FLUSH_)`},
	{area: "sockopt", group: "SOL_IP", header: "linux/netfilter_ipv4.h", name: `^SO_`},
	{area: "sockopt", group: "SOL_IP", header: "linux/netfilter_ipv4/ip_tables.h", name: netfilterOptions, except: notAMember},
	{area: "sockopt", group: "SOL_IP", header: "linux/netfilter_arp/arp_tables.h", name: netfilterOptions, except: notAMember},
	{area: "sockopt", group: "SOL_IP", header: "linux/netfilter_bridge/ebtables.h", name: netfilterOptions, except: notAMember},
	{area: "sockopt", group: "SOL_IP", header: "linux/ip_vs.h", name: netfilterOptions, except: notAMember},
	{area: "sockopt", group: "SOL_IP", header: "linux/netfilter/ipset/ip_set.h", name: `^SO_`},
	{area: "sockopt", group: "SOL_IPV6", header: "linux/in6.h", name: `^IPV6_`, except: `^IPV6_(FL_|FLOWINFO_(FLOWLABEL|PRIORITY)|PRIORITY_|TLV_|PMTUDISC|PREFER_SRC|USE_MIN_MTU)`},
	{area: "sockopt", group: "SOL_IPV6", header: "linux/in.h", name: `^MCAST_`, except: `CLUDE$`},
	{area: "sockopt", group: "SOL_IPV6", header: "linux/mroute6.h", name: `^MRT6_`, except: `^MRT6_(BASE|MAX|FLUSH_)`},
	{area: "sockopt", group: "SOL_IPV6", header: "linux/netfilter_ipv6/ip6_tables.h", name: `^IP6T_SO_`, except: notAMember},
	{area: "sockopt", group: "SOL_TCP", header: "linux/tcp.h", name: `^TCP_`, except: `^TCP_(MSS_|REPAIR_O(N|FF)|ACCECN|MD5SIG_(MAX|FLAG)|AO_(MAX|KEYF)|RECEIVE_ZEROCOPY_|FLAG_|RESERVED|DATA_OFFSET|CA_|NLA_|.*_QUEUES?_NR|(NO|RECV|SEND)_QUEUE|QUEUES_NR)`},
	{area: "sockopt", group: "SOL_UDP", header: "linux/udp.h", name: `^UDP_`, except: `^UDP_ENCAP_`},
	{area: "sockopt", group: "SOL_RAW", header: "linux/icmp.h", name: `^ICMP_FILTER$`},
	{area: "sockopt", group: "SOL_ICMPV6", header: "linux/icmpv6.h", name: `^ICMPV6_FILTER$`},
	{area: "sockopt", group: "SOL_PACKET", header: "linux/if_packet.h", name: `^PACKET_`, except: `^PACKET_(HOST|BROADCAST|MULTICAST|OTHERHOST|OUTGOING|LOOPBACK|USER|KERNEL|FASTROUTE|MR_.*|FANOUT_(HASH|LB|CPU|ROLLOVER|RND|QM|.BPF|FLAG_.*))$`},
	{area: "sockopt", group: "SOL_NETLINK", header: "linux/netlink.h", name: netlinkOptions},
	{area: "sockopt", group: "SOL_TLS", header: "linux/tls.h", name: `^TLS_[TR]X`},
	{area: "sockopt", group: "SOL_MPTCP", header: "linux/mptcp.h", name: `^MPTCP_(INFO|TCPINFO|SUBFLOW_ADDRS|FULL_INFO)$`},

	{area: "family", group: "ip", header: "linux/in.h", name: `^IPPROTO_`, except: notAMember},
	{area: "family", group: "netlink", header: "linux/netlink.h", name: `^NETLINK_`, except: netlinkOptions + `|CONNECTED$`},

	{area: "link", header: "linux/if_link.h", first: "IFLA_UNSPEC"},
	{area: "link", header: "linux/if_link.h", first: "IFLA_INET_UNSPEC"},
	{area: "link", header: "linux/if_link.h", first: "IFLA_INET6_UNSPEC"},
	{area: "link", header: "linux/if_link.h", first: "IFLA_TUN_UNSPEC"},
	{area: "link", header: "linux/if.h", first: "IFF_UP"},
	{area: "link", group: "ethtool", header: "linux/ethtool_netlink.h", name: `^ETHTOOL_MSG_.*_(SET|ACT)$`},
	{area: "link", group: "ethtool", header: "linux/ethtool_netlink_generated.h", name: `^ETHTOOL_MSG_.*_(SET|ACT)$`},
	{area: "address", header: "linux/if_addr.h", first: "IFA_UNSPEC"},
	{area: "address", header: "linux/if_addr.h", name: `^IFA_F_`},
	{area: "address", header: "linux/if_addrlabel.h", name: `^IFAL_`, except: notAMember},
	{area: "route", group: "message", header: "linux/rtnetlink.h", name: `^RTM_(NEW|SET)`},
	{area: "route", header: "linux/rtnetlink.h", first: "RTA_UNSPEC"},
	{area: "route", header: "linux/rtnetlink.h", first: "RTAX_UNSPEC"},
	{area: "route", header: "linux/nexthop.h", first: "NHA_UNSPEC"},
	{area: "rule", header: "linux/fib_rules.h", first: "FRA_UNSPEC"},
	{area: "neighbour", header: "linux/neighbour.h", first: "NDA_UNSPEC"},
	{area: "neighbour", header: "linux/neighbour.h", name: `^NTF_`, except: extendedFlags},
	{area: "neighbour", header: "linux/neighbour.h", name: extendedFlags},
	{area: "neighbour", header: "linux/neighbour.h", first: "NDTPA_UNSPEC"},
	{area: "firewall", group: "subsystem", header: "linux/netfilter/nfnetlink.h", name: `^NFNL_SUBSYS_`, except: `NONE|COUNT`},
	{area: "firewall", group: "nftables", header: "linux/netfilter/nf_tables.h", name: `^NFT_OBJECT_`, except: notAMember},
	{area: "firewall", group: "nftables", header: "linux/netfilter/nf_tables.h", name: `^NFT_MSG_NEW`},
}

const netlinkOptions = `^NETLINK_((ADD|DROP)_MEMBERSHIP|PKTINFO|BROADCAST_ERROR|NO_ENOBUFS|[RT]X_RING|LIST.*|..._ACK|GET_STRICT_CHK)$`

// An expression of nftables is known by the first of its attributes.
var (
	expression      = regexp.MustCompile(`^NFTA_(\w+)_UNSPEC$`)
	expressionNames = map[string]string{"NG": "numgen", "FLOW": "flow_offload"}
	notAnExpression = regexp.MustCompile(`^(LIST|HOOK|TABLE|CHAIN|RULE|SET|DATA|VERDICT|EXPR|GEN|OBJ$|FLOWTABLE|DEVICE|TRACE|CT_|TUNNEL_KEY|SECMARK)`)
)

// plainIoctls are the requests that no _IO macro makes. All that one makes are found without a rule.
var plainIoctls = map[string]string{
	"asm-generic/ioctls.h": `^0x54`, "asm-generic/sockios.h": `^0x89`, "linux/sockios.h": `^0x89..`, "linux/wireless.h": `^0x8B`,
	"linux/kd.h": `^0x4B`, "linux/vt.h": `^0x56`, "linux/loop.h": `^0x4C`, "linux/fb.h": `^0x46`, "linux/cdrom.h": `^0x53`,
	"linux/hdreg.h": `^0x03[0-9a-f]{2}$`, "linux/lp.h": `^0x06[0-9a-f]{2}$`,
}

// families are those of socket(2), by number. The kernel's headers for programs lack them, and the C library's lag behind.
const families = `UNSPEC UNIX INET AX25 IPX APPLETALK NETROM BRIDGE ATMPVC X25 INET6 ROSE DECnet NETBEUI SECURITY KEY NETLINK PACKET ASH ECONET ATMSVC
	RDS SNA IRDA PPPOX WANPIPE LLC IB MPLS CAN TIPC BLUETOOTH IUCV RXRPC ISDN PHONET IEEE802154 CAIF ALG NFC VSOCK KCM QIPCRTR SMC XDP MCTP`
