package sockets

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

const longestOption = 2048

func (o option) String() string { return fmt.Sprintf("option %d of level %d", o.Name, o.Level) }

func (o option) carried() bool { return slices.Contains(optionNames[o.Level], o.Name) }

func (o option) is(other option) bool { return o.Level == other.Level && o.Name == other.Name }

// answered has, by kind, the options to compare that this kernel knows.
var answered sync.Map

// optionsOf tries every number. Those that are carried come first in their level, in their order.
func optionsOf(k carry.Kind, fd int) (all []option) {
	if known, ok := answered.Load(k); ok {
		return known.([]option)
	}
	var buf [longestOption]byte
	for _, level := range levels(k) {
		names := slices.Clone(optionNames[level])
		for name := 1; name <= lastOption; name++ {
			if !slices.Contains(optionNames[level], name) && !slices.Contains(notCompared[level], name) {
				names = append(names, name)
			}
		}
		if level == unix.SOL_SOCKET && k.TCP() { // CRIU would read its queue from there on
			names = append(names, unix.SO_PEEK_OFF)
		}
		for _, name := range names {
			if _, err := carry.GetOption(fd, level, name, buf[:]); err != unix.ENOPROTOOPT && err != unix.EOPNOTSUPP {
				all = append(all, option{Level: level, Name: name})
			}
		}
	}
	answered.Store(k, all)
	return all
}

// newSocket is a snapshot of the options of a new socket in the container. guest is one of the same kind.
func newSocket(g *carry.Guest, k carry.Kind, guest int) ([]option, error) {
	type key carry.Kind
	return carry.Snapshot(g, key(k), func() ([]option, error) {
		like := k
		if isPing(k) || k.Family == unix.AF_PACKET { // the agent may not create the first, and the second is slow to close
			like = carry.Kind{Family: unix.AF_INET, Type: unix.SOCK_DGRAM}
			if k.IP() {
				like.Family = k.Family
			}
		}
		fd, err := g.Socket(like.Family, like.Type, like.Protocol)
		if err != nil {
			return nil, err
		}
		defer unix.Close(fd)
		all, buf := slices.Clone(optionsOf(k, guest)), make([]byte, longestOption)
		for i, o := range all {
			if o.Level == unix.SOL_PACKET {
				all[i].Value = make([]byte, 4)
			} else if v, err := carry.GetOption(fd, o.Level, o.Name, buf); err == nil {
				all[i].Value = bytes.Clone(v)
			}
		}
		return all, nil
	})
}

// differences reads those of the wanted options that a new socket has otherwise.
func differences(g *carry.Guest, k carry.Kind, fd int, wanted func(option) bool) (all []option, err error) {
	defaults, err := newSocket(g, k, fd)
	var buf [longestOption]byte
	for _, o := range defaults {
		if !wanted(o) {
			continue
		}
		if v, err := carry.GetOption(fd, o.Level, o.Name, buf[:]); err == nil && !bytes.Equal(v, o.Value) && !o.sideEffect(v) {
			all = append(all, option{o.Level, o.Name, bytes.Clone(v)})
		}
	}
	return all, err
}

// sideEffect tells whether a value comes from something else, and might not be accepted.
func (o option) sideEffect(value []byte) bool {
	const usualHeader, leastSegment, mostSegment = 10, 88, 32767
	switch [2]int{o.Level, o.Name} {
	case [2]int{unix.SOL_PACKET, unix.PACKET_VNET_HDR_SZ}: // of PACKET_VNET_HDR
		return native.Uint32(value) == usualHeader
	case [2]int{unix.SOL_TCP, unix.TCP_MAXSEG}: // of IP_OPTIONS before a route is known, or of a connection that has failed
		return native.Uint32(value) < leastSegment || native.Uint32(value) > mostSegment
	}
	return false
}

// unreadable returns the options that are carried although getsockopt does not give them back.
func unreadable(k carry.Kind, fd int) (all []option) {
	s, _ := kernel.SocketOf(fd) // 'vznode check' tells of a kernel that cannot be read
	number := func(level, name int, f kernel.Field) {
		if n := s.Number(f); n != 0 {
			all = append(all, option{level, name, native.AppendUint32(nil, uint32(n))})
		}
	}
	number(unix.SOL_SOCKET, unix.SO_BUSY_POLL_BUDGET, kernel.PollBudget)
	if k.Family == unix.AF_UNIX {
		number(unix.SOL_SOCKET, soInq, kernel.TellsUnread)
		number(unix.SOL_SOCKET, soRightsNoTrunc, kernel.KeepsRights)
	}
	if k.IP() && !k.TCP() {
		if device := s.Number(kernel.MulticastDevice); device != 0 {
			request := make([]byte, 8) // struct ip_mreqn
			_, _ = carry.GetOption(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, request[4:])
			all = append(all, option{unix.SOL_IP, unix.IP_MULTICAST_IF, native.AppendUint32(request, uint32(device))})
		}
	}
	if k.Family == unix.AF_INET6 {
		number(unix.SOL_IPV6, unix.IPV6_MTU, kernel.FragmentSize)
		if info := s.Bytes(kernel.PacketInfo, unix.SizeofInet6Pktinfo); !zero(info) {
			all = append(all, option{unix.SOL_IPV6, unix.IPV6_PKTINFO, info})
		}
	}
	return all
}

func zero(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }

// uncarried names what a socket has that a new one lacks, and that neither CRIU nor [Options] would give it on the target.
// dumping: CRIU may have put it into repair mode.
func uncarried(g *carry.Guest, k carry.Kind, fd int, dumping bool) (string, error) {
	lacking := func(o option) bool { return slices.ContainsFunc(optional, o.is) && g.TargetCarries(lacks(o)) }
	repair := option{Level: unix.SOL_TCP, Name: unix.TCP_REPAIR}
	changed, err := differences(g, k, fd, func(o option) bool { return !o.carried() && !(dumping && o.is(repair)) || lacking(o) })
	if k.Family == unix.AF_UNIX && slices.ContainsFunc(optional, lacking) {
		changed = append(changed, slices.DeleteFunc(unreadable(k, fd), func(o option) bool { return !lacking(o) })...)
	}
	if len(changed) > 0 && lacking(changed[0]) {
		return fmt.Sprintf("%v, which the target's kernel lacks", changed[0]), err
	} else if len(changed) > 0 {
		return fmt.Sprintf("%v, which is not carried", changed[0]), err
	}
	return unsettable(k, fd), err
}

// unsettable names what getsockopt does not show, and nothing can set again.
func unsettable(k carry.Kind, fd int) string {
	if !k.IP() {
		return ""
	}
	s, _ := kernel.SocketOf(fd) // see unreadable
	stamps, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPING)
	switch six := k.Family == unix.AF_INET6; {
	case !zero(s.Bytes(kernel.IPsecPolicies, 16)):
		return "an IPsec policy"
	case s.Number(kernel.PortProgram) != 0:
		return "a SO_REUSEPORT program"
	case s.Number(kernel.ZeroCopyCounter) != 0:
		return "numbered MSG_ZEROCOPY notices"
	case stamps&unix.SOF_TIMESTAMPING_OPT_ID != 0 && (k.TCP() || s.Number(kernel.TimestampCounter) != 0):
		return "numbered timestamps"
	case k.TCP() && cmp.Or(s.Number(kernel.AOKeys), s.Number(kernel.MD5Keys)) != 0:
		return "TCP-AO or MD5 keys"
	case k.TCP() && s.Number(kernel.SavedSYN) != 0:
		return "a saved SYN that it has not read"
	case six && s.Number(kernel.AnycastGroups) != 0:
		return "an anycast address"
	case six && cmp.Or(s.Number(kernel.FlowLabels), s.Number(kernel.OlderFlowLabels)) != 0:
		return "a leased flow label"
	}
	return ""
}

func lacks(o option) string { return fmt.Sprintf("lacks-option:%d/%d", o.Level, o.Name) }

// KernelLacks is what an agent tells another of the socket options that its kernel does not have.
var KernelLacks = sync.OnceValue(func() (all []string) {
	for _, o := range optional {
		family := unix.AF_INET
		if o.Level == unix.SOL_SOCKET {
			family = unix.AF_UNIX
		}
		if fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err == nil {
			if unix.SetsockoptInt(fd, o.Level, o.Name, 0) == unix.ENOPROTOOPT {
				all = append(all, lacks(o))
			}
			unix.Close(fd)
		}
	}
	return all
})

// Unusual is for an audit: the options of a socket that a new one has otherwise, if wanted, and those that getsockopt does not show.
func Unusual(g *carry.Guest, k carry.Kind, fd int, wanted func(level, name int) bool, visit func(level, name int, value []byte)) error {
	changed, err := differences(g, k, fd, func(o option) bool { return wanted(o.Level, o.Name) })
	for _, o := range append(changed, unreadable(k, fd)...) {
		switch [2]int{o.Level, o.Name} { // their device may have another index
		case [2]int{unix.SOL_IP, unix.IP_MULTICAST_IF}, [2]int{unix.SOL_IPV6, unix.IPV6_PKTINFO}:
			o.Value = o.Value[:len(o.Value)-4]
		}
		visit(o.Level, o.Name, o.Value)
	}
	return err
}
