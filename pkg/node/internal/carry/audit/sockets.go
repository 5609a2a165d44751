package audit

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/sockets"
)

const flowLabelManager = 32 // IPV6_FLOWLABEL_MGR

// level is a level of socket options. All up to last are read. A later one counts only if a new socket has it otherwise, so that
// kernels and agents that lack it agree.
type level struct {
	name         string
	number, last int
	skipped      []int // reading them changes something, or they take arguments
}

var (
	socketLevel = level{"SOL_SOCKET", unix.SOL_SOCKET, unix.SO_PASSRIGHTS, []int{unix.SO_ERROR, unix.SO_PEERPIDFD, unix.SO_COOKIE, unix.SO_PEERNAME}}
	ipLevel     = level{"SOL_IP", unix.SOL_IP, unix.IP_PROTOCOL, []int{unix.IP_PKTOPTIONS, unix.IP_MSFILTER, unix.MCAST_MSFILTER}}
	// The numbers from 64 on that IPv6 does not take itself go to netfilter.
	ipv6Level = level{"SOL_IPV6", unix.SOL_IPV6, unix.IPV6_FREEBIND, []int{unix.IPV6_2292PKTOPTIONS, flowLabelManager, unix.MCAST_MSFILTER, 64, 65, 68, 69}}
	tcpLevel  = level{"SOL_TCP", unix.SOL_TCP, unix.TCP_TX_DELAY, []int{unix.TCP_SAVED_SYN, unix.TCP_ZEROCOPY_RECEIVE, unix.TCP_QUEUE_SEQ}}

	familyLevels = map[int][]level{
		unix.AF_INET:    {ipLevel},
		unix.AF_INET6:   {ipLevel, ipv6Level},
		unix.AF_NETLINK: {{"SOL_NETLINK", unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, nil}},
		unix.AF_PACKET:  {{"SOL_PACKET", unix.SOL_PACKET, unix.PACKET_VNET_HDR_SZ, []int{unix.PACKET_STATISTICS, unix.PACKET_HDRLEN, unix.PACKET_ROLLOVER_STATS}}},
	}
	protocolLevels = map[int]level{unix.IPPROTO_TCP: tcpLevel, unix.IPPROTO_UDP: {"SOL_UDP", unix.SOL_UDP, unix.UDP_GRO, nil}}
)

// optionNames are those that the table of allowed differences and this file speak of. Others go by their numbers.
// Add none: the source may be an agent of an earlier release, which sends the number.
var optionNames = map[[2]int]string{
	{unix.SOL_SOCKET, unix.SO_DOMAIN}:           "SO_DOMAIN",
	{unix.SOL_SOCKET, unix.SO_TYPE}:             "SO_TYPE",
	{unix.SOL_SOCKET, unix.SO_ACCEPTCONN}:       "SO_ACCEPTCONN",
	{unix.SOL_SOCKET, unix.SO_REUSEADDR}:        "SO_REUSEADDR",
	{unix.SOL_SOCKET, unix.SO_REUSEPORT}:        "SO_REUSEPORT",
	{unix.SOL_SOCKET, unix.SO_SNDBUF}:           "SO_SNDBUF",
	{unix.SOL_SOCKET, unix.SO_RCVBUF}:           "SO_RCVBUF",
	{unix.SOL_SOCKET, unix.SO_PEERCRED}:         "SO_PEERCRED",
	{unix.SOL_SOCKET, unix.SO_PEERGROUPS}:       "SO_PEERGROUPS",
	{unix.SOL_SOCKET, unix.SO_PEERSEC}:          "SO_PEERSEC",
	{unix.SOL_SOCKET, unix.SO_GET_FILTER}:       "SO_GET_FILTER",
	{unix.SOL_SOCKET, unix.SO_MEMINFO}:          "SO_MEMINFO",
	{unix.SOL_SOCKET, unix.SO_INCOMING_CPU}:     "SO_INCOMING_CPU",
	{unix.SOL_SOCKET, unix.SO_INCOMING_NAPI_ID}: "SO_INCOMING_NAPI_ID",
	{unix.SOL_SOCKET, unix.SO_NETNS_COOKIE}:     "SO_NETNS_COOKIE",
	{unix.SOL_IP, unix.IP_MTU}:                  "IP_MTU",
	{unix.SOL_IP, unix.IP_MULTICAST_IF}:         "IP_MULTICAST_IF",
	{unix.SOL_IP, unix.IP_MULTICAST_TTL}:        "IP_MULTICAST_TTL",
	{unix.SOL_IP, unix.IP_PROTOCOL}:             "IP_PROTOCOL",
	{unix.SOL_IPV6, unix.IPV6_V6ONLY}:           "IPV6_V6ONLY",
	{unix.SOL_IPV6, unix.IPV6_MTU}:              "IPV6_MTU",
	{unix.SOL_IPV6, unix.IPV6_PATHMTU}:          "IPV6_PATHMTU",
	{unix.SOL_IPV6, unix.IPV6_MULTICAST_IF}:     "IPV6_MULTICAST_IF",
	{unix.SOL_IPV6, unix.IPV6_MULTICAST_HOPS}:   "IPV6_MULTICAST_HOPS",
	{unix.SOL_TCP, unix.TCP_INFO}:               "TCP_INFO",
	{unix.SOL_TCP, unix.TCP_CC_INFO}:            "TCP_CC_INFO",
	{unix.SOL_TCP, unix.TCP_MAXSEG}:             "TCP_MAXSEG",
	{unix.SOL_TCP, unix.TCP_WINDOW_CLAMP}:       "TCP_WINDOW_CLAMP",
	{unix.SOL_TCP, unix.TCP_QUICKACK}:           "TCP_QUICKACK",
	{unix.SOL_TCP, unix.TCP_TIMESTAMP}:          "TCP_TIMESTAMP",
	{unix.SOL_TCP, unix.TCP_FASTOPEN_KEY}:       "TCP_FASTOPEN_KEY",
}

func (r *reader) readSocket(s subject, fd int) {
	family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	protocol, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	levels := append([]level{socketLevel}, familyLevels[family]...)
	if l, ok := protocolLevels[protocol]; ok && (family == unix.AF_INET || family == unix.AF_INET6) {
		levels = append(levels, l)
	}
	var buf [8 * unix.BPF_MAXINSNS]byte
	for _, l := range levels {
		for option := 1; option <= l.last; option++ {
			if !slices.Contains(l.skipped, option) {
				r.readOption(s, fd, l, option, buf[:])
			}
		}
	}
	later := func(number, option int) bool {
		return slices.ContainsFunc(levels, func(l level) bool { return l.number == number && option > l.last })
	}
	typ, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	err := sockets.Unusual(r.guest, carry.Kind{Family: family, Type: typ, Protocol: protocol}, fd, later, func(level, option int, value []byte) {
		s.set(fmt.Sprintf("setsockopt/%d %d", level, option), hex.EncodeToString(value))
	})
	if err != nil {
		s.set("setsockopt", err.Error())
	}
	for name, call := range map[string]uintptr{"getsockname": unix.SYS_GETSOCKNAME, "getpeername": unix.SYS_GETPEERNAME} {
		size := uint32(unix.SizeofSockaddrAny)
		_, _, errno := unix.Syscall(call, uintptr(fd), uintptr(unsafe.Pointer(&buf[0])), uintptr(unsafe.Pointer(&size)))
		address := buf[2:max(2, min(size, unix.SizeofSockaddrAny))]
		if family == unix.AF_UNIX {
			s.result(name, string(address), failure(errno))
		} else {
			s.result(name, hex.EncodeToString(address), failure(errno))
		}
	}
	readQueue(s, fd)
	n, err := unix.IoctlGetUint32(fd, unix.SIOCOUTQ)
	s.result("ioctl/SIOCOUTQ", n, err)
}

func (r *reader) readOption(s subject, fd int, l level, option int, buf []byte) {
	name, ok := optionNames[[2]int{l.number, option}]
	if !ok {
		name = l.name + " " + strconv.Itoa(option)
	}
	field, size := "getsockopt/"+name, uint32(unix.BPF_MAXINSNS)
	if ignored(field) {
		return
	}
	clear(buf[:256])
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(l.number), uintptr(option), uintptr(unsafe.Pointer(&buf[0])), uintptr(unsafe.Pointer(&size)), 0)
	value := buf[:min(size, unix.BPF_MAXINSNS)]
	switch {
	case errno != 0: // it has no such option, and a kernel may have more than another
	case name == "SO_GET_FILTER": // its size is in instructions
		s.set(field, hex.EncodeToString(buf[:8*len(value)]))
	case name == "SO_PEERCRED":
		number := func(i int) int32 { return int32(binary.NativeEndian.Uint32(value[4*i:])) }
		s.set(field+"/pid", r.id(fmt.Sprint(number(0))))
		s.set(field+"/ids", []int32{number(1), number(2)})
	case name == "TCP_INFO": // the rest are measurements
		s.set(field+"/state", value[0])
		s.set(field+"/options", value[5])
		s.set(field+"/wscale", value[6])
	case strings.Trim(string(value), "\x00") == "": // as good as none
	case len(value) == 4:
		s.set(field, int32(binary.NativeEndian.Uint32(value)))
	default:
		s.set(field, hex.EncodeToString(value))
	}
}
