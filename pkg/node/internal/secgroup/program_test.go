package secgroup

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var (
	own4, own6   = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")
	peer4, peer6 = netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("fd00::2")
)

// bench is a container's filter without devices. The kernel runs its programs on frames.
type bench struct {
	t rapid.TB
	*Filters
}

func newBench(t *testing.T) bench {
	if os.Geteuid() != 0 {
		t.Skip("eBPF needs root")
	}
	b := bench{t, New(t.TempDir(), func(string) []string { return nil })}
	t.Cleanup(func() { _ = b.Remove("101") })
	return b
}

func (b bench) load(t *testing.T, members []netip.Addr, rules ...string) {
	b.Define(cluster.FirewallPolicy{Rules: map[string][]string{"g": rules}, Members: map[string][]netip.Addr{"peers": members}})
	if err := b.Remove("101"); err != nil {
		b.t.Fatal(err)
	}
	if err := b.Set(t.Context(), "101", Want{Groups: []string{"g"}}); err != nil {
		b.t.Fatalf("%q: %+v", rules, err)
	}
}

func (b bench) passes(dir direction, frame []byte) bool {
	verdict, err := b.all["101"].programs[dir].Run(&ebpf.RunOptions{Data: frame})
	if err != nil {
		b.t.Fatal(err)
	}
	return int32(verdict) == int32(netlink.TC_ACT_UNSPEC)
}

func be16(n int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(n)) }

// frame has a packet between the container and a peer, and padding of which each byte looks like the flag ACK.
func frame(dir direction, peer netip.Addr, protocol byte, payload []byte) []byte {
	from, to := peer, own4
	if peer.Is6() {
		to = own6
	}
	if dir == outward {
		from, to = to, from
	}
	header := slices.Concat(be16(unix.ETH_P_IP), []byte{0x45, 0}, be16(20+len(payload)), make([]byte, 4), []byte{64, protocol, 0, 0})
	if peer.Is6() {
		header = slices.Concat(be16(unix.ETH_P_IPV6), []byte{0x60, 0, 0, 0}, be16(len(payload)), []byte{protocol, 64})
	}
	return slices.Concat(make([]byte, 12), header, from.AsSlice(), to.AsSlice(), payload, slices.Repeat([]byte{0x10}, 24))
}

// fragment is frame for a part of a packet.
func fragment(peer netip.Addr, protocol byte, offset int, payload []byte) []byte {
	if peer.Is6() {
		return frame(inward, peer, unix.IPPROTO_FRAGMENT, slices.Concat([]byte{protocol, 0}, be16(offset|1), make([]byte, 4), payload))
	}
	f := frame(inward, peer, protocol, payload)
	copy(f[14+6:], be16(0x2000|offset/8))
	return f
}

func tcp(from, to int, flags byte) []byte {
	return slices.Concat(be16(from), be16(to), make([]byte, 8), []byte{0x50, flags}, make([]byte, 6))
}

func udp(from, to int) []byte { return slices.Concat(be16(from), be16(to), be16(8), be16(0)) }

func icmp(kind byte, id int) []byte { return slices.Concat([]byte{kind, 0, 0, 0}, be16(id), be16(1)) }

// allows is the model, for the first packet of a connection.
func allows(rules []string, members []netip.Addr, out bool, protocol string, port uint16, peer netip.Addr) bool {
	closed := !out
	for _, text := range rules {
		r, _ := cluster.ParseFirewallRule(text)
		closed = closed || r.Out
		if r.Out == out && (r.Protocol == protocol || r.Protocol == "any") && (!r.Subnet.IsValid() || r.Subnet.Contains(peer)) &&
			(r.Group == "" || slices.Contains(members, peer)) &&
			(r.Ports == nil || slices.ContainsFunc(r.Ports, func(p cluster.PortSpan) bool { return p.First <= port && port <= p.Last })) {
			return true
		}
	}
	return !closed
}

func TestProgramsAgreeWithTheModel(t *testing.T) {
	b := newBench(t)
	// Some of IPv6 have the bytes of one of IPv4.
	address := rapid.Map(rapid.SampledFrom([]string{"10.0.0.2", "10.0.0.3", "10.0.1.2", "138.0.0.2", "a00:2::", "::ffff:10.0.0.2", "fd00::2", "fd00::3",
		"fd00:0:0:1::2", "fd00::8000:0:2", "7d00::2"}), netip.MustParseAddr)
	port := rapid.SampledFrom([]int{1, 79, 80, 81, 255, 256, 20480, 32768, 65535})
	rule := rapid.Custom(func(t *rapid.T) string {
		r := cluster.FirewallRule{Out: rapid.Bool().Draw(t, ""), Protocol: rapid.SampledFrom([]string{"tcp", "tcp", "udp", "udp", "icmp", "47", "any", "none"}).Draw(t, "")}
		for range rapid.IntRange(0, 3).Draw(t, "") {
			if a, b := port.Draw(t, ""), port.Draw(t, ""); r.Protocol == "tcp" || r.Protocol == "udp" {
				r.Ports = append(r.Ports, cluster.PortSpan{First: uint16(min(a, b)), Last: uint16(max(a, b))})
			}
		}
		switch ip, kind := address.Draw(t, ""), rapid.IntRange(0, 3).Draw(t, ""); {
		case r.Protocol == "none" || ip.Is4In6() || kind == 0:
		case kind == 1:
			r.Group = "peers"
		default:
			r.Subnet, _ = ip.Prefix(ip.BitLen() - rapid.IntRange(0, ip.BitLen()).Draw(t, ""))
		}
		return r.String()
	})
	rapid.Check(t, func(rt *rapid.T) {
		b.t = rt
		rules, members := rapid.SliceOfN(rule, 0, 6).Draw(rt, "rules"), rapid.SliceOfN(address, 0, 3).Draw(rt, "members")
		b.load(t, members, rules...)
		seen := map[netip.Addr]bool{}
		for i := range 40 {
			dir, peer, to := direction(rapid.IntRange(0, 1).Draw(rt, "direction")), address.Draw(rt, "peer"), port.Draw(rt, "port")
			from, protocol := 1000+i, rapid.SampledFrom([]string{"tcp", "udp", "icmp", "47"}).Draw(rt, "protocol")
			number, first, answer := byte(protocolNumber(protocol)), udp(from, to), udp(to, from)
			switch {
			case protocol == "tcp":
				first, answer = tcp(from, to, 0x02), tcp(to, from, 0x12)
			case protocol == "icmp" && peer.Is4():
				first, answer = icmp(8, from), icmp(0, from)
			case protocol == "icmp":
				number, first, answer = unix.IPPROTO_ICMPV6, icmp(128, from), icmp(129, from)
			case protocol == "47" && seen[peer]: // it has one flow with each peer
				continue
			case protocol == "47":
				seen[peer] = true
			}
			want := allows(rules, members, dir == outward, protocol, uint16(to), peer)
			if got := b.passes(dir, frame(dir, peer, number, first)); got != want {
				rt.Fatalf("the packet passes: %v", got)
			}
			want = want || protocol == "tcp" || allows(rules, members, dir != outward, protocol, uint16(from), peer)
			if got := b.passes(1-dir, frame(1-dir, peer, number, answer)); got != want {
				rt.Fatalf("its answer passes: %v", got)
			}
		}
	})
}

func TestUnusualFrames(t *testing.T) {
	b := newBench(t)
	b.load(t, nil, "in tcp 80", "in udp 53", "out none")
	options := func(count int, payload []byte) []byte {
		for next := byte(unix.IPPROTO_TCP); count > 0; count, next = count-1, unix.IPPROTO_DSTOPTS {
			payload = slices.Concat([]byte{next, 1}, slices.Repeat([]byte{0x10}, 14), payload)
		}
		return frame(inward, peer6, unix.IPPROTO_DSTOPTS, payload)
	}
	withIPOptions := func(port int) []byte {
		f := frame(inward, peer4, unix.IPPROTO_TCP, slices.Concat(tcp(80, 80, 0x10), tcp(9, port, 0x02)))
		f[14] += 5
		return f
	}
	retyped := func(kind int) []byte {
		f := frame(inward, peer4, unix.IPPROTO_TCP, tcp(9, 80, 0x02))
		copy(f[12:], be16(kind))
		return f
	}
	type row struct {
		name  string
		frame []byte
		want  bool
	}
	rows := []row{
		{"ARP", retyped(unix.ETH_P_ARP), true},
		{"a second VLAN tag", retyped(unix.ETH_P_8021Q), false},
		{"IPv4 options, allowed", withIPOptions(80), true},
		{"IPv4 options", withIPOptions(22), false},
		{"six extension headers, allowed", options(6, tcp(9, 80, 0x02)), true},
		{"six extension headers", options(6, tcp(9, 22, 0x02)), false},
		{"seven extension headers", options(7, tcp(9, 80, 0x02)), false},
		{"fragmentation needed", frame(inward, peer4, unix.IPPROTO_ICMP, icmp(3, 0)), true},
		{"a redirect", frame(inward, peer4, unix.IPPROTO_ICMP, icmp(5, 0)), false},
		{"packet too big", frame(inward, peer6, unix.IPPROTO_ICMPV6, icmp(2, 0)), true},
		{"a neighbour solicitation", frame(inward, peer6, unix.IPPROTO_ICMPV6, icmp(135, 0)), true},
		{"the other version's ICMP", frame(inward, peer6, unix.IPPROTO_ICMP, icmp(3, 0)), false},
	}
	for _, peer := range []netip.Addr{peer4, peer6} {
		rows = append(rows,
			row{fmt.Sprint("SYN with FIN and ECE from ", peer), frame(inward, peer, unix.IPPROTO_TCP, tcp(9, 22, 0x43)), false},
			row{fmt.Sprint("a first fragment, allowed, from ", peer), fragment(peer, unix.IPPROTO_UDP, 0, udp(9, 53)), true},
			row{fmt.Sprint("a first fragment from ", peer), fragment(peer, unix.IPPROTO_UDP, 0, udp(9, 54)), false},
			row{fmt.Sprint("a later fragment from ", peer), fragment(peer, unix.IPPROTO_UDP, 8, udp(9, 54)), true},
			row{fmt.Sprint("a fragment that ends before the flags from ", peer), fragment(peer, unix.IPPROTO_TCP, 0, tcp(9, 22, 0x10)[:8]), false},
			row{fmt.Sprint("a fragment that is cut before the flags from ", peer), fragment(peer, unix.IPPROTO_TCP, 0, tcp(9, 22, 0x10)[:15]), false})
	}
	for _, r := range rows {
		if got := b.passes(inward, r.frame); got != r.want {
			t.Errorf("%s passes: %v", r.name, got)
		}
	}
}

func TestFlowsAndCounters(t *testing.T) {
	b := newBench(t)
	b.load(t, nil)
	answer := frame(inward, peer6, unix.IPPROTO_UDP, udp(53, 999))
	if !b.passes(outward, frame(outward, peer6, unix.IPPROTO_UDP, udp(999, 53))) || !b.passes(outward, frame(outward, peer4, unix.IPPROTO_ICMP, icmp(8, 7))) {
		t.Fatal("the outward direction is closed")
	}
	if b.passes(inward, frame(inward, peer4, unix.IPPROTO_ICMP, icmp(8, 7))) {
		t.Error("a ping has let its receiver ping back")
	}
	flows, err := b.Flows("101")
	if err != nil || len(flows) != 2 || flows[0].Left > flowTimeout || flows[0].Left < flowTimeout/2 {
		t.Fatalf("flows %v, %v", flows, err)
	}

	b.load(t, nil)
	broadcast := slices.Concat([]byte{0xff}, answer[1:])
	if b.passes(inward, answer) || b.passes(inward, broadcast) {
		t.Error("an answer passes without its flow")
	}
	if got, want := b.Dropped("101"), (cluster.FirewallDrops{In: 1, LastIn: "in udp 999 from fd00::2"}); got == nil || *got != want {
		t.Errorf("dropped %+v, want %+v", got, want)
	}
	if err := b.AddFlows("101", flows); err != nil || !b.passes(inward, answer) {
		t.Errorf("the answer does not pass with its flow: %v", err)
	}
	for _, f := range flows {
		if err := b.all["101"].flows.Put(f.Key, uint64(now()-time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	if left, _ := b.Flows("101"); b.passes(inward, answer) || len(left) > 0 {
		t.Error("an expired flow counts")
	}

	for port := range 2 * maxFlows {
		b.passes(outward, frame(outward, peer6, unix.IPPROTO_UDP, udp(port, 54)))
	}
	b.passes(outward, frame(outward, peer6, unix.IPPROTO_UDP, udp(999, 53)))
	if flows, err = b.Flows("101"); err != nil || len(flows) < maxFlows/2 || !b.passes(inward, answer) {
		t.Errorf("a full table has %d flows (%v), or takes no new one", len(flows), err)
	}
}

// The kernel's verifier has limits of its own.
func TestMostRulesLoad(t *testing.T) {
	b := newBench(t)
	for _, format := range []string{"in tcp %d from peers", "out udp %[1]d to fd00::%[1]d", "in udp %[1]d,1%[1]d,2%[1]d,3%[1]d from 10.0.0.0/8"} {
		var rules []string
		for count := 0; count < cluster.MaxGroupRules*cluster.MaxContainerGroups; {
			r, _ := cluster.ParseFirewallRule(fmt.Sprintf(format, 1000+count))
			rules, count = append(rules, r.String()), count+len(r.Ports)
		}
		b.load(t, []netip.Addr{peer4}, append(rules, "in tcp 7")...)
		if !b.passes(inward, frame(inward, peer4, unix.IPPROTO_TCP, tcp(9, 7, 0x02))) || b.passes(inward, frame(inward, peer4, unix.IPPROTO_TCP, tcp(9, 8, 0x02))) {
			t.Errorf("%s: the last rule does not decide", format)
		}
	}
}

func TestFailedChangeKeepsTheRules(t *testing.T) {
	b := newBench(t)
	b.load(t, []netip.Addr{peer4}, "in tcp 80 from peers")
	open := func() bool { return b.passes(inward, frame(inward, peer4, unix.IPPROTO_TCP, tcp(9, 80, 0x02))) }
	if err := b.Set(t.Context(), "101", Want{Groups: []string{"unknown"}}); err == nil || !open() {
		t.Errorf("with an unknown group: %v, open: %v", err, open())
	}
	if problems := b.Sync(t.Context()); problems["101"] == "" {
		t.Error("the failed change is forgotten")
	}
	if err := b.Set(t.Context(), "101", Want{Groups: []string{"g"}}); err != nil {
		t.Fatal(err)
	}
	b.Define(cluster.FirewallPolicy{Rules: map[string][]string{"g": {"in tcp 81 of a later release"}}})
	if problems := b.Sync(t.Context()); problems["101"] == "" || !open() {
		t.Errorf("with an unknown rule: %v, open: %v", problems, open())
	}
	b.Define(cluster.FirewallPolicy{Rules: map[string][]string{"g": {"in tcp 80 from peers"}}, Members: map[string][]netip.Addr{"peers": {peer6}}})
	if problems := b.Sync(t.Context()); problems != nil || open() {
		t.Errorf("after the member has left: %v, open: %v", problems, open())
	}
}

func TestImpliedRulesCloseNothing(t *testing.T) {
	w := Want{Groups: []string{"g"}, Always: []string{"out udp 67", "in udp 68"}}
	for group, want := range map[string]string{"in icmp": "[in icmp in udp 68]", "out none": "[out none out udp 67 in udp 68]"} {
		if rules, err := w.rules(&cluster.FirewallPolicy{Rules: map[string][]string{"g": {group}}}); err != nil || fmt.Sprint(rules) != want {
			t.Errorf("%s: %v, %v", group, rules, err)
		}
	}
}

func TestLimits(t *testing.T) {
	b := newBench(t)
	b.load(t, nil)
	limittest.Measured(t, "flows other than TCP whose answers a security group lets pass", int(b.all["101"].flows.MaxEntries()))
	limittest.Try(t, "addresses in the groups that a node's rules name", func(_ *testing.T, n int64) error {
		all := []netip.Addr{peer4}
		for int64(len(all)) < n {
			all = append(all, all[len(all)-1].Next())
		}
		return new(members).sync(map[string][]netip.Addr{"peers": all}, nil)
	})
}
