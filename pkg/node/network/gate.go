package network

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// gate silences a gateway at a deadline on the boot clock. The kernel compares the time for each frame, so the deadline holds whatever
// becomes of the agent, and also across a suspend.
type gate struct{ deadline *ebpf.Map }

// handleGate is that of the programs on a network's own bridge.
const handleGate = 3

// lanGateHandle is that of a network's program on a LAN device, which networks share.
func lanGateHandle(id uint64) uint32 { return 0x767a<<16 + uint32(id) }

// newGate returns one that is closed.
func newGate() (gate, error) {
	m, err := ebpf.NewMap(&ebpf.MapSpec{Name: "vzcluster_gate", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return gate{}, fmt.Errorf("create the gateway's deadline (CONFIG_BPF_SYSCALL): %w", err)
	}
	return gate{m}, nil
}

func (g gate) openUntil(until time.Duration) error {
	return g.deadline.Put(uint32(0), uint64(max(until, 0)))
}

// attach puts a program on a device that runs open before the deadline, and closed after it. They jump to "drop", return, or fall
// through to pass the frame.
func (g gate) attach(l netlink.Link, parent, handle uint32, open, closed func(*assembler)) error {
	a := &assembler{table: g.deadline}
	a.emit(asm.Mov.Reg(regFrame, asm.R1), asm.FnKtimeGetBootNs.Call(), asm.Mov.Reg(regFlags, asm.R0), asm.StoreImm(asm.RFP, stackKey, 0, asm.Word))
	a.lookUp()
	a.emit(asm.JEq.Imm(asm.R0, 0, "drop"), asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord), asm.JLT.Reg(regFlags, asm.R0, "open"))
	closed(a)
	a.emit(asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_UNSPEC)), asm.Return())
	a.label("open")
	open(a)
	a.emit(asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_UNSPEC)), asm.Return())
	a.label("drop")
	a.emit(asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_SHOT)), asm.Return())
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "vzcluster_gate", Type: ebpf.SchedCLS, Instructions: a.code})
	if err != nil {
		return fmt.Errorf("load the gateway's fence: %w", err)
	}
	defer p.Close()
	return setProgram(l, parent, handle, nl.NewRtAttr(nl.TCA_BPF_FD, nl.Uint32Attr(uint32(p.FD()))))
}

func passAll(*assembler) {}

// markRouted is on a packet from a network to its NAT address between its second arrival at the bridge and the first rule of [natRules].
const markRouted = 0x767a0001

// onBridge cuts the host off from a network at the deadline. Frames between the bridge's ports do not pass there.
//
// Until then it has packets to the NAT addresses arrive a second time, and only then are they translated. With br_netfilter that would
// happen inside the bridge, which sends nothing back through the port that it came from.
func (g gate) onBridge(br netlink.Link, addresses []netip.Addr) error {
	const skbMark = 8
	closed := func(a *assembler) { a.emit(asm.JEq.Reg(regFlags, regFlags, "drop")) } // the verifier refuses code behind a plain jump
	again := func(a *assembler) {
		for _, ip := range addresses {
			fields := []field{{atEtherType, []byte{8, 0}}, {atIPSource + 4, ip.AsSlice()}}
			if ip.Is6() {
				fields = []field{{atEtherType, []byte{0x86, 0xdd}}, {atIP6Source + 16, ip.AsSlice()}}
			}
			a.when(fields, asm.LoadMem(asm.R1, regFrame, skbMark, asm.Word), asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_UNSPEC)),
				asm.JNE.Imm(asm.R1, markRouted, "again"+ip.String()), asm.Return(),
				asm.Mov.Imm(asm.R1, markRouted).WithSymbol("again"+ip.String()), asm.StoreMem(regFrame, skbMark, asm.R1, asm.Word),
				asm.Mov.Imm(asm.R1, int32(br.Attrs().Index)), asm.Mov.Imm(asm.R2, unix.BPF_F_INGRESS), asm.FnRedirect.Call(), asm.Return())
		}
	}
	return cmp.Or(g.attach(br, netlink.HANDLE_MIN_INGRESS, handleGate, again, closed), g.attach(br, netlink.HANDLE_MIN_EGRESS, handleGate, passAll, closed))
}

// onLAN keeps a device from claiming addresses, or sending from them, after the deadline.
func (g gate) onLAN(lan netlink.Link, id uint64, addresses []netip.Addr) error {
	return g.attach(lan, netlink.HANDLE_MIN_EGRESS, lanGateHandle(id), passAll, func(a *assembler) {
		for _, ip := range addresses {
			if ip.Is4() {
				a.dropMatch(field{atEtherType, []byte{8, 6}}, field{atARPSource, ip.AsSlice()})
				a.dropMatch(field{atEtherType, []byte{8, 0}}, field{atIPSource, ip.AsSlice()})
				continue
			}
			ipv6 := field{atEtherType, []byte{0x86, 0xdd}}
			a.dropMatch(ipv6, field{atIP6Source, ip.AsSlice()})
			a.dropMatch(ipv6, field{atNextHeader, []byte{unix.IPPROTO_ICMPV6}}, field{atIP6Payload, []byte{neighbourAdvert}}, field{atNDTarget, ip.AsSlice()})
		}
	})
}

// field is bytes at an offset of a frame.
type field struct {
	at    int32
	value []byte
}

func (a *assembler) dropMatch(fields ...field) { a.when(fields, asm.Ja.Label("drop")) }

// when runs then for a frame that has all the fields, and goes on with any other, a short one too.
func (a *assembler) when(fields []field, then ...asm.Instruction) {
	next := fmt.Sprint("unlike", len(a.code))
	for _, f := range fields {
		at := f.at
		for part := range slices.Chunk(f.value, 4) {
			a.emit(asm.StoreImm(asm.RFP, stackField, 0, asm.Word), asm.Mov.Reg(asm.R1, regFrame), asm.Mov.Imm(asm.R2, at),
				asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, stackField), asm.Mov.Imm(asm.R4, int32(len(part))),
				asm.FnSkbLoadBytes.Call(), asm.JNE.Imm(asm.R0, 0, next), asm.LoadMem(asm.R0, asm.RFP, stackField, asm.Word),
				asm.JNE.Imm32(asm.R0, int32(binary.NativeEndian.Uint32(append(slices.Clone(part), 0, 0, 0))), next))
			at += 4
		}
	}
	a.emit(then...)
	a.label(next)
}
