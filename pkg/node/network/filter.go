package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// program is classic BPF for a tc filter. Such a filter lives and dies with its device, and 'nft flush ruleset' does not touch it.
type program = []bpf.Instruction

// Verdicts. A load beyond the frame's end returns 0, which passes the frame and skips later filters: check the length first.
var (
	pass    = program{bpf.RetConstant{Val: 1<<32 - 1}} // TC_ACT_UNSPEC: on to the next filter
	dropAll = program{bpf.RetConstant{Val: 2}}         // TC_ACT_SHOT
)

// Offsets in a frame.
const (
	atSourceMAC  = 6
	atEtherType  = 12
	atARPMAC     = etherLen + 8
	atARPSource  = etherLen + 14
	atIPProtocol = etherLen + 9
	atIPSource   = etherLen + 12
	atIPPayload  = etherLen + 20
	atNextHeader = etherLen + 6
	atHopLimit   = etherLen + 7
	atIP6Source  = etherLen + 8
	atIP6Payload = etherLen + 40
	atNDTarget   = atIP6Payload + 8
)

// ICMP types.
const (
	icmpRedirect          = 5
	routerAdvertisement   = 134
	neighbourSolicitation = 135
	neighbourAdvert       = 136
	icmp6Redirect         = 137
)

// when runs then if the frame has these bytes at an offset. Conditional jumps reach only 255 instructions, so they lead to a long one.
func when(at uint32, value []byte, then ...program) (p program) {
	type word struct {
		size  int
		value uint32
	}
	var words []word
	for len(value) > 0 {
		size := min(len(value), 4)
		words = append(words, word{size, binary.BigEndian.Uint32(append(make([]byte, 4-size), value[:size]...))})
		value = value[size:]
	}
	for i, w := range words {
		jump := bpf.JumpIf{Cond: bpf.JumpEqual, Val: w.value, SkipFalse: uint8(2 * (len(words) - 1 - i))}
		if i == len(words)-1 {
			jump.SkipTrue = 1
		}
		p = append(p, bpf.LoadAbsolute{Off: at + uint32(4*i), Size: w.size}, jump)
	}
	body := slices.Concat(then...)
	return slices.Concat(p, program{bpf.Jump{Skip: uint32(len(body))}}, body)
}

func whenByte(at uint32, value byte, then ...program) program {
	return when(at, []byte{value}, then...)
}

func whenType(etherType uint16, then ...program) program {
	return when(atEtherType, binary.BigEndian.AppendUint16(nil, etherType), then...)
}

// whenAny runs then, which must end in a verdict, if one of the addresses is at an offset.
func whenAny(at uint32, addresses []netip.Addr, then ...program) (p program) {
	body := slices.Concat(then...)
	p = program{bpf.Jump{Skip: uint32(len(body))}}
	for _, a := range slices.Backward(addresses) {
		p = slices.Concat(when(at, a.AsSlice(), program{bpf.Jump{Skip: uint32(len(p))}}), p)
	}
	return slices.Concat(p, body)
}

func ifShorter(length uint32, verdict program) program {
	return slices.Concat(program{bpf.LoadExtension{Num: bpf.ExtLen}, bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: length, SkipTrue: 1}}, verdict)
}

// dropTagged drops a frame whose VLAN tag the kernel has already taken out.
var dropTagged = slices.Concat(program{bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1}}, dropAll)

var dropRedirects = slices.Concat(
	ifShorter(atIP6Payload+1, pass),
	whenType(unix.ETH_P_IP, whenByte(atIPProtocol, unix.IPPROTO_ICMP, when(etherLen+6, []byte{0, 0}, whenByte(atIPPayload, icmpRedirect, dropAll))), pass),
	whenType(unix.ETH_P_IPV6, whenByte(atNextHeader, unix.IPPROTO_ICMPV6, whenByte(atIP6Payload, icmp6Redirect, dropAll))),
	pass)

// antiSpoofing passes only ARP, IPv4 and IPv6 from a container's own addresses, and nothing that would make it a router or the owner of
// another address in its neighbours' eyes.
func antiSpoofing(mac net.HardwareAddr, addresses []string) program {
	var v4, v6 []netip.Addr
	for _, a := range addresses {
		if ip := cluster.AddrOf(a); ip.Is4() {
			v4 = append(v4, ip)
		} else if ip.Is6() {
			v6 = append(v6, ip)
		}
	}
	v6 = append(v6, linkLocal(mac))
	// Neighbour discovery counts only with a hop limit of 255. Extension headers could hide it.
	discovery := slices.Concat(
		whenByte(atNextHeader, unix.IPPROTO_ICMPV6,
			whenByte(atIP6Payload, routerAdvertisement, dropAll), whenByte(atIP6Payload, icmp6Redirect, dropAll),
			whenByte(atIP6Payload, neighbourAdvert, ifShorter(atNDTarget+16, dropAll), whenAny(atNDTarget, v6, pass), dropAll)),
		whenByte(atNextHeader, unix.IPPROTO_FRAGMENT, whenByte(atIP6Payload, unix.IPPROTO_UDP, pass), dropAll),
		whenByte(atNextHeader, unix.IPPROTO_HOPOPTS, dropAll), whenByte(atNextHeader, unix.IPPROTO_ROUTING, dropAll),
		whenByte(atNextHeader, unix.IPPROTO_DSTOPTS, dropAll))
	// Before it has an address a host detects duplicates and reports its multicast groups.
	unspecified := slices.Concat(
		whenByte(atNextHeader, unix.IPPROTO_ICMPV6, whenByte(atIP6Payload, neighbourSolicitation, pass)),
		whenByte(atNextHeader, unix.IPPROTO_HOPOPTS, whenByte(atHopLimit, 1, whenByte(atIP6Payload, unix.IPPROTO_ICMPV6, pass))))
	return slices.Concat(
		ifShorter(atIPPayload, dropAll),
		when(atSourceMAC, mac,
			whenType(unix.ETH_P_IP, whenAny(atIPSource, v4, pass), dropAll),
			whenType(unix.ETH_P_IPV6, ifShorter(atIP6Payload+1, dropAll),
				whenAny(atIP6Source, v6, whenByte(atHopLimit, 255, discovery), pass),
				when(atIP6Source, make([]byte, 16), unspecified), dropAll),
			whenType(etherTypeARP, ifShorter(etherLen+arpLen, dropAll),
				when(etherLen+2, []byte{8, 0, 6, 4}, when(atARPMAC, mac, whenAny(atARPSource, append(v4, netip.IPv4Unspecified()), pass))))),
		dropAll)
}

// linkLocal is the address that the kernel derives from a MAC address (modified EUI-64).
func linkLocal(mac net.HardwareAddr) netip.Addr {
	return netip.AddrFrom16([16]byte{0: 0xfe, 1: 0x80, 8: mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
}

// Priorities of a device's tc filters.
const (
	priorityFilter = 1
	priorityShaper = 2
)

// Handles of the programs with priorityFilter. A frame must pass both.
const (
	handleClassic    = 1
	handleHostFilter = 2
)

func addClsact(l netlink.Link) error {
	err := netlink.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: l.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("clsact qdisc on %s (module sch_ingress): %w", l.Attrs().Name, err)
	}
	return nil
}

// setFilter replaces the program on a device's ingress or egress atomically; nil removes it.
func setFilter(l netlink.Link, parent uint32, p program) error {
	if p == nil {
		return deleteFilter(l, parent, priorityFilter, handleClassic)
	}
	raw, err := bpf.Assemble(p)
	if err != nil {
		return err
	}
	ops, err := binary.Append(nil, binary.NativeEndian, raw)
	if err != nil {
		return err
	}
	return setProgram(l, parent, handleClassic, nl.NewRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(raw)))), nl.NewRtAttr(nl.TCA_BPF_OPS, ops))
}

func setProgram(l netlink.Link, parent, handle uint32, code ...*nl.RtAttr) error {
	if err := addClsact(l); err != nil {
		return err
	}
	req := filterRequest(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE, l, parent, priorityFilter, handle)
	req.AddData(nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("bpf")))
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	for _, attr := range code {
		options.AddChild(attr)
	}
	options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))
	req.AddData(options)
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("tc filter on %s (module cls_bpf): %w", l.Attrs().Name, err)
	}
	return nil
}

// deleteFilter removes a filter; with handle 0, all of the priority.
func deleteFilter(l netlink.Link, parent uint32, priority uint16, handle uint32) error {
	_, err := filterRequest(unix.RTM_DELTFILTER, 0, l, parent, priority, handle).Execute(unix.NETLINK_ROUTE, 0)
	if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) { // no such filter, or no qdisc
		return fmt.Errorf("remove a tc filter from %s: %w", l.Attrs().Name, err)
	}
	return nil
}

func filterRequest(typ, flags int, l netlink.Link, parent uint32, priority uint16, handle uint32) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(typ, flags|unix.NLM_F_ACK)
	req.AddData(&nl.TcMsg{Family: nl.FAMILY_ALL, Ifindex: int32(l.Attrs().Index), Handle: handle, Parent: parent, Info: netlink.MakeHandle(priority, nl.Swap16(unix.ETH_P_ALL))})
	return req
}

// protect puts the host filter on the host's end of an interface, and the anti-spoofing filter if its network asks for one.
func protect(host netlink.Link, c Config) error {
	p, err := reserved.program(latitudeOf(c))
	if err != nil {
		return err
	}
	if err := setProgram(host, netlink.HANDLE_MIN_INGRESS, handleHostFilter, nl.NewRtAttr(nl.TCA_BPF_FD, nl.Uint32Attr(uint32(p.FD())))); err != nil {
		return err
	}
	if !c.AntiSpoofing {
		return setFilter(host, netlink.HANDLE_MIN_INGRESS, nil)
	}
	mac, err := net.ParseMAC(c.MAC)
	if err != nil {
		return err
	}
	return setFilter(host, netlink.HANDLE_MIN_INGRESS, slices.Concat(dropTagged, antiSpoofing(mac, c.Addresses)))
}
