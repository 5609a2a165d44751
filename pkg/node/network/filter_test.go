package network

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var (
	ownMAC     = net.HardwareAddr{2, 0x76, 0x7a, 1, 2, 3}
	foreignMAC = net.HardwareAddr{2, 0x76, 0x7a, 1, 2, 4}
)

func raw(address string) []byte { return netip.MustParseAddr(address).AsSlice() }

func ipv4Frame(mac net.HardwareAddr, source string, protocol byte, payload ...byte) []byte {
	return slices.Concat(ether(broadcast, mac, unix.ETH_P_IP), []byte{0: 0x45, 8: 64, 9: protocol, 11: 0}, raw(source), raw("10.0.0.1"), payload, make([]byte, 32))
}

func ipv6Frame(source string, next, hops byte, payload ...byte) []byte {
	return slices.Concat(ether(broadcast, ownMAC, unix.ETH_P_IPV6), []byte{0: 0x60, 6: next, 7: hops}, raw(source), raw("ff02::1"), payload, make([]byte, 8))
}

func arpFrame(sender net.HardwareAddr, source string) []byte {
	return arpBody(ether(broadcast, ownMAC, etherTypeARP), 2, sender, raw(source), foreignMAC, raw("10.0.0.1"))
}

func advert(target string) []byte { return append([]byte{neighbourAdvert, 7: 0}, raw(target)...) }

// passes fails the test if the program ends without a verdict, as it does when it reads beyond the frame.
func passes(t *testing.T, p program, frame []byte) bool {
	t.Helper()
	vm, err := bpf.NewVM(p)
	if err != nil {
		t.Fatal(err)
	}
	verdict, err := vm.Run(frame)
	if err != nil || verdict == 0 {
		t.Fatalf("no verdict for %x: %v", frame, err)
	}
	return verdict != 2
}

var ownAddresses = []string{"10.0.0.5/24", "10.0.0.6/24", "fd00::5/64"}

var spoofingCases = []struct {
	name  string
	frame []byte
	want  bool
}{
	{"IPv4", ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_TCP), true},
	{"IPv4 from the second address", ipv4Frame(ownMAC, "10.0.0.6", unix.IPPROTO_UDP), true},
	{"IPv4 from another address", ipv4Frame(ownMAC, "10.0.0.7", unix.IPPROTO_UDP), false},
	{"IPv4 from no address", ipv4Frame(ownMAC, "0.0.0.0", unix.IPPROTO_UDP), false},
	{"another MAC address", ipv4Frame(foreignMAC, "10.0.0.5", unix.IPPROTO_TCP), false},
	{"ARP", arpFrame(ownMAC, "10.0.0.5"), true},
	{"ARP probe", arpFrame(ownMAC, "0.0.0.0"), true},
	{"ARP for another address", arpFrame(ownMAC, "10.0.0.1"), false},
	{"ARP for another MAC address", arpFrame(foreignMAC, "10.0.0.5"), false},
	{"IPv6", ipv6Frame("fd00::5", unix.IPPROTO_TCP, 64), true},
	{"IPv6 link-local", ipv6Frame("fe80::76:7aff:fe01:203", unix.IPPROTO_UDP, 255), true},
	{"IPv6 from another address", ipv6Frame("fd01::5", unix.IPPROTO_TCP, 64), false},
	{"IPv6 from the router's address", ipv6Frame("fe80::1", unix.IPPROTO_TCP, 64), false},
	{"IPv6 from no address", ipv6Frame("::", unix.IPPROTO_UDP, 64), false},
	{"IPv6 fragment", ipv6Frame("fd00::5", unix.IPPROTO_FRAGMENT, 64, unix.IPPROTO_ICMPV6), true},
	{"duplicate address detection", ipv6Frame("::", unix.IPPROTO_ICMPV6, 255, neighbourSolicitation), true},
	{"multicast report", ipv6Frame("::", unix.IPPROTO_HOPOPTS, 1, unix.IPPROTO_ICMPV6), true},
	{"neighbour advertisement", ipv6Frame("fd00::5", unix.IPPROTO_ICMPV6, 255, advert("fd00::5")...), true},
	{"advertisement of another address", ipv6Frame("fd00::5", unix.IPPROTO_ICMPV6, 255, advert("fd00::1")...), false},
	{"advertisement behind a header", ipv6Frame("fd00::5", unix.IPPROTO_DSTOPTS, 255, append([]byte{unix.IPPROTO_ICMPV6, 7: 0}, advert("fd00::1")...)...), false},
	{"router advertisement", ipv6Frame("fe80::76:7aff:fe01:203", unix.IPPROTO_ICMPV6, 255, routerAdvertisement), false},
	{"redirect", ipv6Frame("fe80::76:7aff:fe01:203", unix.IPPROTO_ICMPV6, 255, icmp6Redirect), false},
	{"VLAN tag", append(ether(broadcast, ownMAC, unix.ETH_P_8021Q), make([]byte, 50)...), false},
}

func TestAntiSpoofing(t *testing.T) {
	var most []string // the program has jumps beyond 255 instructions
	for i := range 61 {
		most = append(most, fmt.Sprintf("fd00::1:%x/64", i))
	}
	for _, addresses := range [][]string{ownAddresses, slices.Concat(ownAddresses, most), slices.Concat(most, ownAddresses)} {
		p := antiSpoofing(ownMAC, addresses)
		if len(p) > unix.BPF_MAXINSNS {
			t.Fatalf("%d instructions", len(p))
		}
		for _, c := range spoofingCases {
			if got := passes(t, p, c.frame); got != c.want {
				t.Errorf("%d addresses, %s: passes is %v", len(addresses), c.name, got)
			}
			for n := range c.frame {
				passes(t, p, c.frame[:n])
			}
		}
	}
}

func TestDropRedirects(t *testing.T) {
	for i, frame := range [][]byte{
		ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_ICMP, icmpRedirect), ipv6Frame("fe80::1", unix.IPPROTO_ICMPV6, 255, icmp6Redirect),
		ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_UDP, icmpRedirect), ipv6Frame("fe80::1", unix.IPPROTO_ICMPV6, 255, advert("fe80::1")...), arpFrame(ownMAC, "10.0.0.5"),
	} {
		if got := passes(t, dropRedirects, frame); got != (i >= 2) {
			t.Errorf("frame %d: passes is %v", i, got)
		}
	}
}

func FuzzFrames(f *testing.F) {
	for _, c := range spoofingCases {
		f.Add(c.frame)
	}
	p := antiSpoofing(ownMAC, ownAddresses)
	f.Fuzz(func(t *testing.T, frame []byte) {
		claimedBy(frame)
		if passes(t, p, frame) && !slices.Equal(frame[atSourceMAC:atEtherType], ownMAC) {
			t.Errorf("%x passes", frame)
		}
	})
}

// The kernel takes the filter of a container with the most addresses.
func TestLargestFilter(t *testing.T) {
	c, pid := bridged(t)
	c.AntiSpoofing, c.Rate = true, cluster.MaxRate
	for i := range 63 {
		c.Addresses = append(c.Addresses, fmt.Sprintf("fd00::1:%x/64", i))
	}
	must(t, Attach(t.Context(), c, pid))
	must(t, Interfaces{c}.Detach())
}

// A frame that a rate limit has queued must not reach a container that is being dumped.
func TestCloseEmptiesTheQueue(t *testing.T) {
	c, pid := bridged(t)
	c.Rate = cluster.MinRate
	must(t, Attach(t.Context(), c, pid))
	must(t, OpenPort(c))
	fd, payload := sniffer(t, pid), make([]byte, 1000)
	send(t, payload, 30) // four seconds of them
	must(t, Interfaces{c}.Close())
	for buf, err := make([]byte, 2000), error(nil); err == nil; {
		_, _, err = unix.Recvfrom(fd, buf, 0)
	}
	if seen(fd, payload, 1) > 0 {
		t.Error("a frame has arrived after Close")
	}
}
