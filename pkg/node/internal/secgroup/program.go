package secgroup

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// direction is that of a frame, as the container sees it.
type direction int32

const (
	inward direction = iota
	outward
)

// flowTimeout is how long answers pass after a flow's last packet.
const flowTimeout = 3 * time.Minute

// The stack of the main function.
const (
	stackKey   = -40 // a [flowKey]
	stackField = -48
	stackValue = -56
)

// Offsets in a [flowKey].
const (
	keyLocal      = 0
	keyRemote     = 16
	keyLocalPort  = 32
	keyRemotePort = 34
	keyVersion    = 37
	keyProtocol   = 38
	keyPinger     = 39
	keySize       = 40
)

// Registers that outlast a call.
const (
	regFrame    = asm.R6
	regHeader   = asm.R7 // offset of the header that is being read
	regProtocol = asm.R8
	regEnd      = asm.R9 // offset of the packet's end; the frame may have padding behind it
)

const maxExtensionHeaders = 6

// program assembles the filter of one direction. Without a rule that closes the direction it drops nothing, and only notes flows.
type program struct {
	dir    direction
	closed bool
	state
	members *ebpf.Map
	code    asm.Instructions
}

func loadProgram(dir direction, rules []cluster.FirewallRule, s state, members *ebpf.Map) (*ebpf.Program, error) {
	p := &program{dir: dir, closed: dir == inward, state: s, members: members}
	var own []cluster.FirewallRule
	for _, r := range rules {
		if r.Out == (dir == outward) {
			own, p.closed = append(own, r), true
		}
	}
	p.frame()
	p.transport()
	p.verdicts()
	p.rules(own)
	loaded, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "vzcluster_rules", Type: ebpf.SchedCLS, Instructions: p.code})
	if err != nil {
		return nil, fmt.Errorf("load the rules: %w", err)
	}
	return loaded, nil
}

func (p *program) emit(code ...asm.Instruction) { p.code = append(p.code, code...) }

func (p *program) label(name string) { p.emit(asm.Mov.Imm(asm.R5, 0).WithSymbol(name)) }

// load copies bytes of the header to the stack.
func (p *program) load(at, size, to int32) {
	p.emit(asm.Mov.Reg(asm.R1, regFrame), asm.Mov.Reg(asm.R2, regHeader), asm.Add.Imm(asm.R2, at), asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, to),
		asm.Mov.Imm(asm.R4, size), asm.FnSkbLoadBytes.Call(), asm.JNE.Imm(asm.R0, 0, "deny"))
}

// field reads a number of what was loaded to stackField.
func (p *program) field(to asm.Register, at int16, size asm.Size) {
	if p.emit(asm.LoadMem(to, asm.RFP, stackField+at, size)); size != asm.Byte {
		p.emit(asm.HostTo(asm.BE, to, size))
	}
}

func (p *program) setKey(at int16, value int32) {
	p.emit(asm.StoreImm(asm.RFP, stackKey+at, int64(value), asm.Byte))
}

// loadEnds copies a source and the destination that follows it into the key.
func (p *program) loadEnds(at, size, local, remote int32) {
	if p.dir == inward {
		local, remote = remote, local
	}
	p.load(at, size, stackKey+local)
	p.load(at+size, size, stackKey+remote)
}

// need refuses a first fragment that ends within so many bytes: the next one could complete the header in any way.
func (p *program) need(size int32) {
	p.emit(asm.Mov.Reg(asm.R1, regHeader), asm.Add.Imm(asm.R1, size), asm.JGT.Reg(asm.R1, regEnd, "deny"))
}

// endAfter sets regEnd from the length in it. That of a large packet which is yet to be segmented is 0.
func (p *program) endAfter(header int32, label string) {
	p.emit(asm.JNE.Imm(regEnd, 0, label), asm.LoadMem(regEnd, regFrame, 0, asm.Word), asm.Add.Imm(regEnd, header).WithSymbol(label))
}

// frame reads up to the transport header. Later fragments pass: they are of no use without the first.
func (p *program) frame() {
	const etherLen, ipv6Len = 14, 40
	p.emit(asm.Mov.Reg(regFrame, asm.R1), asm.Mov.Imm(regHeader, 0))
	for at := int16(0); at < keySize; at += 4 {
		p.emit(asm.StoreImm(asm.RFP, stackKey+at, 0, asm.Word))
	}
	p.load(etherLen-2, 2, stackField)
	p.field(asm.R0, 0, asm.Half)
	p.emit(asm.Mov.Imm(regHeader, etherLen), asm.JEq.Imm(asm.R0, unix.ETH_P_ARP, "pass"), asm.JEq.Imm(asm.R0, unix.ETH_P_IPV6, "ipv6"),
		asm.JNE.Imm(asm.R0, unix.ETH_P_IP, "deny"))

	p.setKey(keyVersion, 4)
	p.loadEnds(12, 4, keyLocal, keyRemote)
	p.load(9, 1, stackField)
	p.field(regProtocol, 0, asm.Byte)
	p.load(0, 8, stackField)
	p.field(regEnd, 2, asm.Half)
	p.endAfter(etherLen, "ipv4 end")
	p.field(asm.R0, 6, asm.Half)
	p.emit(asm.JSet.Imm(asm.R0, 0x1fff, "pass"), asm.JEq.Imm(regProtocol, unix.IPPROTO_IGMP, "pass"), asm.JEq.Imm(regProtocol, unix.IPPROTO_ICMPV6, "deny"))
	p.field(asm.R0, 0, asm.Byte)
	p.emit(asm.And.Imm(asm.R0, 0xf), asm.LSh.Imm(asm.R0, 2), asm.Add.Reg(regHeader, asm.R0), asm.Ja.Label("transport"))

	p.label("ipv6")
	p.setKey(keyVersion, 6)
	p.loadEnds(8, 16, keyLocal, keyRemote)
	p.load(0, 8, stackField)
	p.field(regProtocol, 6, asm.Byte)
	p.field(regEnd, 4, asm.Half)
	p.endAfter(etherLen+ipv6Len, "ipv6 end")
	p.emit(asm.Add.Imm(regHeader, ipv6Len))
	for i := range maxExtensionHeaders + 1 {
		extension, next := fmt.Sprint("extension", i), fmt.Sprint("next", i)
		if i == maxExtensionHeaders {
			extension = "deny"
		}
		for _, kind := range []int32{unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_DSTOPTS, unix.IPPROTO_FRAGMENT} {
			p.emit(asm.JEq.Imm(regProtocol, kind, extension))
		}
		if p.emit(asm.Ja.Label("ipv6 payload")); i == maxExtensionHeaders {
			break
		}
		p.label(extension)
		p.need(8)
		p.load(0, 4, stackField)
		p.field(asm.R1, 1, asm.Byte)
		p.field(asm.R0, 2, asm.Half)
		p.emit(asm.JNE.Imm(regProtocol, unix.IPPROTO_FRAGMENT, next), asm.JSet.Imm(asm.R0, 0xfff8, "pass"), asm.Mov.Imm(asm.R1, 0),
			asm.Add.Imm(asm.R1, 1).WithSymbol(next), asm.LSh.Imm(asm.R1, 3), asm.Add.Reg(regHeader, asm.R1))
		p.field(regProtocol, 0, asm.Byte)
	}
	p.label("ipv6 payload")
	p.emit(asm.JEq.Imm(regProtocol, unix.IPPROTO_ICMP, "deny"), asm.JNE.Imm(regProtocol, unix.IPPROTO_ICMPV6, "transport"), asm.Mov.Imm(regProtocol, unix.IPPROTO_ICMP))
}

// icmpTypes are those of an IP version. Errors, neighbour discovery and multicast listener discovery always pass.
type icmpTypes struct {
	request, reply int32
	always         []int32
}

// transport completes the key, and goes on to "pass", or to "flow", "answer" or "judge".
func (p *program) transport() {
	const syn, ack = 0x02, 0x10
	p.label("transport")
	p.emit(asm.StoreMem(asm.RFP, stackKey+keyProtocol, regProtocol, asm.Byte),
		asm.JEq.Imm(regProtocol, unix.IPPROTO_UDP, "udp"), asm.JEq.Imm(regProtocol, unix.IPPROTO_ICMP, "icmp"), asm.JNE.Imm(regProtocol, unix.IPPROTO_TCP, "flow"))
	p.need(16) // fragments are cut to a multiple of 8
	p.load(13, 1, stackField)
	p.field(asm.R0, 0, asm.Byte)
	p.emit(asm.And.Imm(asm.R0, syn|ack), asm.JNE.Imm(asm.R0, syn, "pass"))
	p.loadEnds(0, 2, keyLocalPort, keyRemotePort)
	p.emit(asm.Ja.Label("judge"))

	p.label("udp")
	p.need(8)
	p.loadEnds(0, 2, keyLocalPort, keyRemotePort)
	p.emit(asm.Ja.Label("flow"))

	p.label("icmp")
	p.need(8)
	p.load(4, 2, stackKey+keyLocalPort) // of an echo, its identifier
	p.load(0, 1, stackField)
	p.field(asm.R0, 0, asm.Byte)
	p.emit(asm.LoadMem(asm.R1, asm.RFP, stackKey+keyVersion, asm.Byte), asm.JEq.Imm(asm.R1, 6, "icmp1"))
	for i, types := range []icmpTypes{{8, 0, []int32{3, 11, 12}}, {128, 129, []int32{1, 2, 3, 4, 130, 131, 132, 133, 134, 135, 136, 143}}} {
		p.label(fmt.Sprint("icmp", i))
		for _, t := range types.always {
			p.emit(asm.JEq.Imm(asm.R0, t, "pass"))
		}
		p.setKey(keyPinger, 1+int32(p.dir))
		p.emit(asm.JEq.Imm(asm.R0, types.request, "flow"))
		p.setKey(keyPinger, 2-int32(p.dir))
		p.emit(asm.JEq.Imm(asm.R0, types.reply, "answer"), asm.Ja.Label("judge"))
	}
}

func (p *program) pointers(table *ebpf.Map, key int32) {
	p.emit(asm.LoadMapPtr(asm.R1, table.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, key))
}

// passKnown passes a packet of a flow that has not expired, and prolongs that. It leaves the new expiry at stackValue.
func (p *program) passKnown(unknown string) {
	p.emit(asm.FnKtimeGetCoarseNs.Call(), asm.Mov.Reg(regHeader, asm.R0), asm.LoadImm(regEnd, int64(flowTimeout), asm.DWord), asm.Add.Reg(regEnd, asm.R0),
		asm.StoreMem(asm.RFP, stackValue, regEnd, asm.DWord))
	p.pointers(p.flows, stackKey)
	p.emit(asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, unknown), asm.LoadMem(asm.R1, asm.R0, 0, asm.DWord), asm.JLT.Reg(asm.R1, regHeader, unknown),
		asm.StoreMem(asm.R0, 0, regEnd, asm.DWord), asm.Ja.Label("pass"))
}

// verdicts has the ends of the main function. "flow" may begin one, "answer" may belong to one, and "judge" has none.
func (p *program) verdicts() {
	ask := func() {
		p.emit(asm.Mov.Reg(asm.R1, asm.RFP), asm.Add.Imm(asm.R1, stackKey), asm.Call.Label("rules"), asm.JEq.Imm(asm.R0, 0, "deny"))
	}
	p.label("flow")
	p.passKnown("new")
	p.label("new")
	ask()
	p.pointers(p.flows, stackKey)
	p.emit(asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, stackValue), asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call(), asm.Ja.Label("pass"))
	p.label("answer")
	p.passKnown("judge")
	p.label("judge")
	ask()
	if !p.closed {
		p.label("deny")
	}
	p.label("pass")
	p.emit(asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_UNSPEC)), asm.Return())
	if p.closed {
		p.deny()
	}
}

// deny drops the frame, and adds it to the direction's [drops] unless it is for several receivers.
func (p *program) deny() {
	p.label("deny")
	p.emit(asm.Mov.Reg(asm.R1, regFrame), asm.Mov.Imm(asm.R2, 0), asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, stackField), asm.Mov.Imm(asm.R4, 1),
		asm.FnSkbLoadBytes.Call(), asm.LoadMem(asm.R0, asm.RFP, stackField, asm.Byte), asm.JSet.Imm(asm.R0, 1, "drop"),
		asm.StoreImm(asm.RFP, stackField, int64(p.dir), asm.Word))
	p.pointers(p.drops, stackField)
	p.emit(asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, "drop"), asm.Mov.Imm(asm.R1, 1), asm.StoreXAdd(asm.R0, asm.R1, asm.DWord))
	for at := int16(0); at < keySize; at += 8 {
		p.emit(asm.LoadMem(asm.R1, asm.RFP, stackKey+at, asm.DWord), asm.StoreMem(asm.R0, 8+at, asm.R1, asm.DWord))
	}
	p.label("drop")
	p.emit(asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_SHOT)), asm.Return())
}

// rules is a function of the key's address, and returns whether a rule allows it. Each rule returns by itself, so no jump is long.
func (p *program) rules(all []cluster.FirewallRule) {
	const regKey, stackMember = asm.R6, -32 // a [memberKey]
	p.emit(asm.Mov.Reg(regKey, asm.R1).WithSymbol("rules"))
	if !p.closed {
		p.emit(asm.Mov.Imm(asm.R0, 1), asm.Return())
		return
	}
	p.emit(asm.LoadMem(asm.R0, regKey, keyRemote, asm.DWord), asm.StoreMem(asm.RFP, stackMember+8, asm.R0, asm.DWord),
		asm.LoadMem(asm.R0, regKey, keyRemote+8, asm.DWord), asm.StoreMem(asm.RFP, stackMember+16, asm.R0, asm.DWord),
		asm.LoadMem(asm.R0, regKey, keyVersion, asm.Byte), asm.StoreMem(asm.RFP, stackMember+24, asm.R0, asm.DWord))
	port := int16(keyLocalPort)
	if p.dir == outward {
		port = keyRemotePort
	}
	for i, r := range all {
		if r.Protocol == cluster.ProtocolNone {
			continue
		}
		peer, next := fmt.Sprint("peer", i), fmt.Sprint("rule", i)
		if r.Protocol != cluster.ProtocolAny {
			p.emit(asm.LoadMem(asm.R0, regKey, keyProtocol, asm.Byte), asm.JNE.Imm(asm.R0, protocolNumber(r.Protocol), next))
		}
		for j, span := range r.Ports {
			p.emit(asm.LoadMem(asm.R0, regKey, port, asm.Half), asm.HostTo(asm.BE, asm.R0, asm.Half), asm.Sub.Imm32(asm.R0, int32(span.First)))
			if width := int32(span.Last - span.First); j < len(r.Ports)-1 {
				p.emit(asm.JLE.Imm(asm.R0, width, peer))
			} else {
				p.emit(asm.JGT.Imm(asm.R0, width, next))
			}
		}
		p.label(peer)
		if r.Subnet.IsValid() {
			p.inSubnet(regKey, r.Subnet, next)
		}
		if r.Group != "" {
			p.emit(asm.LoadImm(asm.R0, int64(groupID(r.Group)), asm.DWord), asm.StoreMem(asm.RFP, stackMember, asm.R0, asm.DWord))
			p.pointers(p.members, stackMember)
			p.emit(asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, next))
		}
		if p.emit(asm.Mov.Imm(asm.R0, 1), asm.Return()); r.Protocol == cluster.ProtocolAny && !r.Subnet.IsValid() && r.Group == "" {
			return // the verifier refuses code that nothing leads to
		}
		p.label(next)
	}
	p.emit(asm.Mov.Imm(asm.R0, 0), asm.Return())
}

func (p *program) inSubnet(key asm.Register, subnet netip.Prefix, otherwise string) {
	p.emit(asm.LoadMem(asm.R0, key, keyVersion, asm.Byte), asm.JNE.Imm(asm.R0, int32(versionOf(subnet.Addr())), otherwise))
	address := subnet.Addr().AsSlice()
	for at := 0; at*8 < subnet.Bits(); at += 4 {
		host := max(0, at*8+32-subnet.Bits())
		p.emit(asm.LoadMem(asm.R0, key, int16(keyRemote+at), asm.Word), asm.HostTo(asm.BE, asm.R0, asm.Word), asm.RSh.Imm32(asm.R0, int32(host)),
			asm.JNE.Imm32(asm.R0, int32(binary.BigEndian.Uint32(address[at:])>>host), otherwise))
	}
}

// protocolNumber takes a [cluster.FirewallRule.Protocol] that is one protocol. A key has IPv4's number for either ICMP.
func protocolNumber(name string) int32 {
	if n, named := map[string]int32{cluster.ProtocolTCP: unix.IPPROTO_TCP, cluster.ProtocolUDP: unix.IPPROTO_UDP, cluster.ProtocolICMP: unix.IPPROTO_ICMP}[name]; named {
		return n
	}
	n, _ := strconv.Atoi(name) // the parser has checked it
	return int32(n)
}
