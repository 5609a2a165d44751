package network

import (
	"fmt"
	"strconv"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The host filter is on every container's port, and drops what would claim something reserved. It is eBPF, so that all ports share one
// table, whatever the size of the cluster.

// latitude is what the host filter lets a guest do.
type latitude int

const (
	endpoint   latitude = iota
	forwarder           // it may forward packets that a host has sent
	advertiser          // it may also advertise itself as a router: no host listens in an overlay
)

func latitudeOf(c Config) latitude {
	switch {
	case c.Driver == "" || c.AntiSpoofing:
		return endpoint
	case c.Driver == cluster.DriverVXLAN:
		return advertiser
	}
	return forwarder
}

// Registers that outlast a call.
const (
	regFrame    = asm.R6
	regHeader   = asm.R7 // offset of the header that is being read
	regProtocol = asm.R8
	regFlags    = asm.R9
)

// Bits of regFlags.
const (
	flagFragment = 1 << iota
	flagReservedSource
	flagNoSource
)

// Places on the stack.
const (
	stackField = -32
	stackKey   = -24 // a [reservedKey]
	stackValue = -16 // its Value
)

// Offsets in struct __sk_buff.
const (
	skbVLANPresent = 20
	skbVLANTag     = 24
)

const (
	routerSolicitation = 133
	// maxExtensionHeaders is how many an IPv6 packet may have. RFC 8200 recommends no order with more.
	maxExtensionHeaders = 6
)

type assembler struct {
	table *ebpf.Map
	code  asm.Instructions
}

func (a *assembler) emit(code ...asm.Instruction) { a.code = append(a.code, code...) }

func (a *assembler) label(name string) { a.emit(asm.Mov.Reg(regFrame, regFrame).WithSymbol(name)) }

// load copies bytes of the header to the stack. A frame that lacks them is dropped.
func (a *assembler) load(at, size, to int32) {
	a.emit(asm.Mov.Reg(asm.R1, regFrame), asm.Mov.Reg(asm.R2, regHeader), asm.Add.Imm(asm.R2, at),
		asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, to), asm.Mov.Imm(asm.R4, size),
		asm.FnSkbLoadBytes.Call(), asm.JNE.Imm(asm.R0, 0, "drop"))
}

// field puts a number of the header into R0.
func (a *assembler) field(at int32, size asm.Size) {
	a.load(at, int32(size.Sizeof()), stackField)
	a.emit(asm.LoadMem(asm.R0, asm.RFP, stackField, size))
	if size != asm.Byte {
		a.emit(asm.HostTo(asm.BE, asm.R0, size))
	}
}

func (a *assembler) newKey(kind reservedKind) {
	a.emit(asm.Mov.Imm(asm.R1, int32(kind)), asm.StoreMem(asm.RFP, stackKey, asm.R1, asm.DWord), asm.Mov.Imm(asm.R1, 0),
		asm.StoreMem(asm.RFP, stackValue, asm.R1, asm.DWord), asm.StoreMem(asm.RFP, stackValue+8, asm.R1, asm.DWord))
}

// lookUp leaves R0 zero unless the key is in the table.
func (a *assembler) lookUp() {
	a.emit(asm.LoadMapPtr(asm.R1, a.table.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, stackKey), asm.FnMapLookupElem.Call())
}

// find is lookUp for bytes of the header.
func (a *assembler) find(kind reservedKind, at, size int32) {
	a.newKey(kind)
	a.load(at, size, stackValue)
	a.lookUp()
}

func (a *assembler) dropReserved(kind reservedKind, at, size int32) {
	a.find(kind, at, size)
	a.emit(asm.JNE.Imm(asm.R0, 0, "drop"))
}

// dropReservedVLAN takes the tag from R0.
func (a *assembler) dropReservedVLAN() {
	a.newKey(reservedVLAN)
	a.emit(asm.And.Imm(asm.R0, 0xfff), asm.HostTo(asm.BE, asm.R0, asm.Half), asm.StoreMem(asm.RFP, stackValue, asm.R0, asm.Half))
	a.lookUp()
	a.emit(asm.JNE.Imm(asm.R0, 0, "drop"))
}

// hostFilter returns the program.
func hostFilter(table *ebpf.Map, may latitude) asm.Instructions {
	a := &assembler{table: table}
	a.emit(asm.Mov.Reg(regFrame, asm.R1), asm.Mov.Imm(regHeader, 0), asm.Mov.Imm(regFlags, 0))
	a.ethernet()
	a.ipv4(may)
	a.ipv6(may)
	a.icmpv6(may)
	a.udp()
	a.emit(asm.Mov.Imm(asm.R0, -1).WithSymbol("pass"), asm.Return()) // TC_ACT_UNSPEC: on to the next filter
	a.emit(asm.Mov.Imm(asm.R0, 2).WithSymbol("drop"), asm.Return())  // TC_ACT_SHOT
	return a.code
}

// ethernet reads up to two tags, and ARP. The kernel has taken the first tag out of the frame. A host ignores tags of VLAN 0.
func (a *assembler) ethernet() {
	a.dropReserved(reservedMAC, atSourceMAC, 6)
	a.emit(asm.LoadMem(asm.R0, regFrame, skbVLANPresent, asm.Word), asm.JEq.Imm(asm.R0, 0, "untagged"), asm.LoadMem(asm.R0, regFrame, skbVLANTag, asm.Word))
	a.dropReservedVLAN()
	a.label("untagged")
	a.emit(asm.Mov.Imm(regHeader, etherLen))
	a.field(-2, asm.Half)
	a.emit(asm.JEq.Imm(asm.R0, unix.ETH_P_8021AD, "tag"), asm.JNE.Imm(asm.R0, unix.ETH_P_8021Q, "type"))
	a.label("tag")
	a.field(0, asm.Half)
	a.dropReservedVLAN()
	a.emit(asm.Add.Imm(regHeader, 4))
	a.field(-2, asm.Half)
	a.emit(asm.JEq.Imm(asm.R0, unix.ETH_P_8021AD, "drop"), asm.JEq.Imm(asm.R0, unix.ETH_P_8021Q, "drop"))
	a.label("type")
	a.emit(asm.JEq.Imm(asm.R0, unix.ETH_P_IP, "ipv4"), asm.JEq.Imm(asm.R0, unix.ETH_P_IPV6, "ipv6"), asm.JNE.Imm(asm.R0, etherTypeARP, "pass"))
	a.dropReserved(reservedMAC, atARPMAC-etherLen, 6)
	a.dropReserved(reservedIPv4, atARPSource-etherLen, 4)
	a.emit(asm.Ja.Label("pass"))
}

func (a *assembler) ipv4(may latitude) {
	const fragmentOffset, moreFragments = 0x1fff, 13 // a mask, a bit
	a.label("ipv4")
	if may == endpoint {
		a.dropReserved(reservedIPv4, atIPSource-etherLen, 4)
	}
	a.field(6, asm.Half)
	a.emit(asm.JSet.Imm(asm.R0, fragmentOffset, "pass"), asm.RSh.Imm(asm.R0, moreFragments), asm.And.Imm(asm.R0, flagFragment), asm.Mov.Reg(regFlags, asm.R0))
	a.field(atIPProtocol-etherLen, asm.Byte)
	a.emit(asm.Mov.Reg(regProtocol, asm.R0))
	a.field(0, asm.Byte)
	a.emit(asm.And.Imm(asm.R0, 0xf), asm.LSh.Imm(asm.R0, 2), asm.Add.Reg(regHeader, asm.R0), asm.JNE.Imm(regProtocol, unix.IPPROTO_ICMP, "udp"))
	a.field(0, asm.Byte)
	a.emit(asm.JEq.Imm(asm.R0, icmpRedirect, "drop"), asm.Ja.Label("pass"))
}

func (a *assembler) ipv6(may latitude) {
	a.label("ipv6")
	a.find(reservedIPv6, atIP6Source-etherLen, 16)
	a.emit(asm.JEq.Imm(asm.R0, 0, "free source"))
	if may == endpoint {
		a.emit(asm.Ja.Label("drop"))
	} else {
		a.emit(asm.Or.Imm(regFlags, flagReservedSource))
	}
	a.label("free source")
	a.emit(asm.LoadMem(asm.R0, asm.RFP, stackValue, asm.DWord), asm.LoadMem(asm.R1, asm.RFP, stackValue+8, asm.DWord), asm.Or.Reg(asm.R0, asm.R1),
		asm.JNE.Imm(asm.R0, 0, "has source"), asm.Or.Imm(regFlags, flagNoSource))
	a.label("has source")
	a.field(atNextHeader-etherLen, asm.Byte)
	a.emit(asm.Mov.Reg(regProtocol, asm.R0), asm.Add.Imm(regHeader, atIP6Payload-etherLen))
	for i := range maxExtensionHeaders + 1 {
		a.extensionHeader(strconv.Itoa(i))
	}
	a.emit(asm.Ja.Label("drop"))
}

// extensionHeader skips one, or goes on to "icmpv6" if there is none.
func (a *assembler) extensionHeader(n string) {
	const fragmentOffset = 0xfff8
	a.emit(asm.JEq.Imm(regProtocol, unix.IPPROTO_FRAGMENT, "fragment"+n), asm.JEq.Imm(regProtocol, unix.IPPROTO_AH, "ah"+n),
		asm.JEq.Imm(regProtocol, unix.IPPROTO_HOPOPTS, "options"+n), asm.JEq.Imm(regProtocol, unix.IPPROTO_ROUTING, "options"+n),
		asm.JNE.Imm(regProtocol, unix.IPPROTO_DSTOPTS, "icmpv6"))
	a.label("options" + n)
	a.field(1, asm.Byte)
	a.emit(asm.LSh.Imm(asm.R0, 3), asm.Ja.Label("skip"+n))
	a.label("ah" + n)
	a.field(1, asm.Byte)
	a.emit(asm.LSh.Imm(asm.R0, 2), asm.Ja.Label("skip"+n))
	a.label("fragment" + n)
	a.field(2, asm.Half)
	a.emit(asm.JSet.Imm(asm.R0, fragmentOffset, "pass"), asm.Or.Imm(regFlags, flagFragment), asm.Mov.Imm(asm.R0, 0))
	a.label("skip" + n) // R0 is the length beyond 8 bytes
	a.emit(asm.Mov.Reg(regProtocol, asm.R0))
	a.field(0, asm.Byte)
	a.emit(asm.Add.Reg(regHeader, regProtocol), asm.Add.Imm(regHeader, 8), asm.Mov.Reg(regProtocol, asm.R0))
}

func (a *assembler) icmpv6(may latitude) {
	a.label("icmpv6")
	a.emit(asm.JNE.Imm(regProtocol, unix.IPPROTO_ICMPV6, "udp"))
	a.field(0, asm.Byte)
	a.emit(asm.JLT.Imm(asm.R0, routerSolicitation, "pass"), asm.JGT.Imm(asm.R0, icmp6Redirect, "pass"),
		asm.JSet.Imm(regFlags, flagReservedSource|flagFragment, "drop"), // RFC 6980
		asm.JEq.Imm(asm.R0, icmp6Redirect, "drop"), asm.JEq.Imm(asm.R0, neighbourAdvert, "target"))
	if may != advertiser {
		a.emit(asm.JEq.Imm(asm.R0, routerAdvertisement, "drop"))
	}
	// A solicitation without a source says that the sender is about to take the address, and a host that is adding it gives up.
	a.emit(asm.JNE.Imm(asm.R0, neighbourSolicitation, "pass"), asm.JSet.Imm(regFlags, flagNoSource, "target"), asm.Ja.Label("pass"))
	a.label("target")
	a.dropReserved(reservedIPv6, atNDTarget-atIP6Payload, 16)
	a.emit(asm.Ja.Label("pass"))
}

// udp drops VXLAN for an overlay of the cluster. In a first fragment, what stands in the place of the VNI could be padding.
func (a *assembler) udp() {
	const atPort, atVNI = 2, 12
	a.label("udp")
	a.emit(asm.JNE.Imm(regProtocol, unix.IPPROTO_UDP, "pass"))
	a.field(atPort, asm.Half)
	a.emit(asm.JNE.Imm(asm.R0, vxlanPort, "pass"), asm.JSet.Imm(regFlags, flagFragment, "drop"))
	a.dropReserved(reservedVNI, atVNI, 3)
}

func loadHostFilter(table *ebpf.Map, may latitude) (*ebpf.Program, error) {
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "vzcluster_hosts", Type: ebpf.SchedCLS, Instructions: hostFilter(table, may)})
	if err != nil {
		return nil, fmt.Errorf("load the filter that protects the hosts' addresses (CONFIG_BPF_SYSCALL, module cls_bpf): %w", err)
	}
	return p, nil
}
