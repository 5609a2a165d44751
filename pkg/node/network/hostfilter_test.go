package network

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var hostMAC = net.HardwareAddr{2, 0, 0, 0, 9, 9}

func reserveForTest(t testing.TB, more ...string) {
	if os.Geteuid() != 0 {
		t.Skip("eBPF needs root")
	}
	t.Cleanup(func() { _, _ = Reserve(cluster.Reserved{}), reserveOwn(cluster.Reserved{}) })
	set := cluster.NewAddressSet(append(more, "10.0.0.9", "fd00::9", "fe80::9", hostMAC.String())...)
	if err := Reserve(cluster.Reserved{Addresses: set, VLANs: []int{300}, VNIs: []int{100_001}}); err != nil {
		t.Fatal(err)
	}
}

func tagged(frame []byte, vlans ...int) []byte {
	var tags []byte
	for _, id := range vlans {
		tags = append(tags, 0x81, 0, byte(id>>8), byte(id))
	}
	return slices.Concat(frame[:atEtherType], tags, frame[atEtherType:])
}

func overlay(vni int) []byte {
	return []byte{0, 1, vxlanPort >> 8, vxlanPort & 0xff, 0, 16, 0, 0, 8, 0, 0, 0, byte(vni >> 16), byte(vni >> 8), byte(vni), 0}
}

func with(frame []byte, at int, value ...byte) []byte {
	copy(frame[at:], value)
	return frame
}

func solicit(target string) []byte { return with(advert(target), 0, neighbourSolicitation) }

const never = advertiser + 1

// hostFilterCases have the least latitude with which a frame passes.
var hostFilterCases = []struct {
	name  string
	frame []byte
	needs latitude
}{
	{"IPv4 from an address of its own choice", ipv4Frame(foreignMAC, "10.0.0.77", unix.IPPROTO_TCP), endpoint},
	{"DHCP", ipv4Frame(ownMAC, "0.0.0.0", unix.IPPROTO_UDP, 0, 68, 0, 67), endpoint},
	{"ARP for an address of its own choice", arpFrame(ownMAC, "10.0.0.77"), endpoint},
	{"advertisement of such an address", ipv6Frame("fd00::77", unix.IPPROTO_ICMPV6, 255, advert("fd00::77")...), endpoint},
	{"duplicate address detection", ipv6Frame("::", unix.IPPROTO_ICMPV6, 255, solicit("fd00::77")...), endpoint},
	{"solicitation of a host", ipv6Frame("fd00::5", unix.IPPROTO_ICMPV6, 255, solicit("fd00::9")...), endpoint},
	{"multicast report", ipv6Frame("::", unix.IPPROTO_HOPOPTS, 1, unix.IPPROTO_ICMPV6, 0, 0, 0, 0, 0, 0, 0, 143), endpoint},
	{"first fragment of a ping", ipv6Frame("fd00::5", unix.IPPROTO_FRAGMENT, 64, unix.IPPROTO_ICMPV6, 0, 0, 1, 0, 0, 0, 0, 128), endpoint},
	{"later IPv6 fragment", ipv6Frame("fd00::5", unix.IPPROTO_FRAGMENT, 64, unix.IPPROTO_ICMPV6, 0, 1, 0, 0, 0, 0, 0, routerAdvertisement), endpoint},
	{"later IPv4 fragment", with(ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_ICMP, icmpRedirect), etherLen+6, 0, 9), endpoint},
	{"another protocol", append(ether(broadcast, ownMAC, 0x88b5), make([]byte, 50)...), endpoint},
	{"a VLAN of its own", tagged(arpFrame(ownMAC, "10.0.0.77"), 31), endpoint},
	{"two tags", tagged(arpFrame(ownMAC, "10.0.0.77"), 31, 32), endpoint},
	{"an overlay of its own", ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_UDP, overlay(42)...), endpoint},

	{"IPv4 from a host", ipv4Frame(ownMAC, "10.0.0.9", unix.IPPROTO_TCP), forwarder},
	{"IPv6 from a host", ipv6Frame("fd00::9", unix.IPPROTO_TCP, 64), forwarder},
	{"router advertisement", ipv6Frame("fe80::5", unix.IPPROTO_ICMPV6, 255, routerAdvertisement), advertiser},

	{"a host's MAC address", ipv4Frame(hostMAC, "10.0.0.5", unix.IPPROTO_TCP), never},
	{"ARP for a host", arpFrame(ownMAC, "10.0.0.9"), never},
	{"ARP with a host's MAC address", arpFrame(hostMAC, "10.0.0.5"), never},
	{"ARP for a host in VLAN 0", tagged(arpFrame(ownMAC, "10.0.0.9"), 0), never},
	{"ARP for a host behind two tags", tagged(arpFrame(ownMAC, "10.0.0.9"), 0, 0), never},
	{"ARP for a host behind three tags", tagged(arpFrame(ownMAC, "10.0.0.9"), 0, 0, 0), never},
	{"advertisement of a host", ipv6Frame("fd00::5", unix.IPPROTO_ICMPV6, 255, advert("fd00::9")...), never},
	{"advertisement of its link-local address", ipv6Frame("fd00::5", unix.IPPROTO_ICMPV6, 255, advert("fe80::9")...), never},
	{"advertisement behind headers", ipv6Frame("fd00::5", unix.IPPROTO_HOPOPTS, 255,
		slices.Concat([]byte{unix.IPPROTO_AH, 1, 15: 0}, []byte{unix.IPPROTO_DSTOPTS, 1, 11: 0}, []byte{unix.IPPROTO_ICMPV6, 7: 0}, advert("fd00::9"))...), never},
	{"advertisement behind too many headers", ipv6Frame("fd00::5", unix.IPPROTO_DSTOPTS, 255,
		slices.Concat(slices.Repeat([]byte{unix.IPPROTO_DSTOPTS, 7: 0}, 8), []byte{unix.IPPROTO_ICMPV6, 7: 0}, advert("fd00::9"))...), never},
	{"advertisement in a fragment", ipv6Frame("fd00::5", unix.IPPROTO_FRAGMENT, 255, append([]byte{unix.IPPROTO_ICMPV6, 7: 0}, advert("fd00::77")...)...), never},
	{"solicitation from a host's address", ipv6Frame("fd00::9", unix.IPPROTO_ICMPV6, 255, solicit("fd00::1")...), never},
	{"router advertisement from a host's address", ipv6Frame("fe80::9", unix.IPPROTO_ICMPV6, 255, routerAdvertisement), never},
	{"duplicate address detection for a host's", ipv6Frame("::", unix.IPPROTO_ICMPV6, 255, solicit("fd00::9")...), never},
	{"IPv6 redirect", ipv6Frame("fe80::1", unix.IPPROTO_ICMPV6, 255, icmp6Redirect), never},
	{"IPv4 redirect", ipv4Frame(ownMAC, "10.0.0.1", unix.IPPROTO_ICMP, icmpRedirect), never},
	{"the VLAN of a network", tagged(arpFrame(ownMAC, "10.0.0.77"), 300), never},
	{"that VLAN with a priority, behind a tag", tagged(arpFrame(ownMAC, "10.0.0.77"), 0, 0xe000|300), never},
	{"the overlay of a network", ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_UDP, overlay(100_001)...), never},
	{"that overlay behind options", with(ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_UDP, append([]byte{1, 1, 1, 1}, overlay(100_001)...)...), etherLen, 0x46), never},
	{"an overlay in fragments", with(ipv4Frame(ownMAC, "10.0.0.5", unix.IPPROTO_UDP, overlay(42)...), etherLen+6, 0x20), never},
	{"that overlay over IPv6", ipv6Frame("fd00::5", unix.IPPROTO_UDP, 64, overlay(100_001)...), never},
}

// leaves sends a frame from the container's end, and tells whether it has reached the bridge's uplink. The kernel delivers it before the
// call returns unless it is very busy, so only an expected one is waited for.
func leaves(t *testing.T, guest, uplink int, frame []byte, expected bool) bool {
	t.Helper()
	mark := []byte(rand.Text())
	if _, err := unix.Write(guest, slices.Concat(frame, mark)); err != nil && err != unix.ENOBUFS {
		t.Fatal(err)
	}
	if expected {
		return seen(uplink, mark, 1) > 0
	}
	return seenNow(uplink, mark) > 0
}

// wired attaches a container, and returns sockets at its end and at the far end of the bridge's uplink.
func wired(t *testing.T, c Config, pid int) (guest, uplink int) {
	for _, name := range []string{"iptables", "ip6tables"} { // of this namespace: br_netfilter, if loaded, drops packets without a length or checksum
		_ = sysctl("bridge", "", "bridge-nf-call-"+name, "0")
	}
	must(t, netlink.BridgeSetMcastSnoop(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: c.Bridge, Index: mustIndex(t, c.Bridge)}}, false))
	must(t, Attach(t.Context(), c, pid))
	must(t, openWhenUp(mustIndex(t, c.Host)))
	const all = 0x0300 // ETH_P_ALL in network order
	uplink, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	must(t, err)
	t.Cleanup(func() { unix.Close(uplink) })
	must(t, unix.Bind(uplink, &unix.SockaddrLinklayer{Protocol: all, Ifindex: mustIndex(t, "up1")}))
	guest = sniffer(t, pid)
	port, err := netlink.LinkByName(c.Host)
	must(t, err)
	must(t, unix.Bind(guest, &unix.SockaddrLinklayer{Protocol: all, Ifindex: port.Attrs().ParentIndex}))
	return guest, uplink
}

func TestHostFilter(t *testing.T) {
	var crowd []string // the size of the cluster does not matter
	for i := range 5000 {
		crowd = append(crowd, fmt.Sprintf("fd01::%x", i))
	}
	reserveForTest(t, crowd...)
	for may, driver := range []cluster.NetworkDriver{endpoint: "", forwarder: cluster.DriverBridged, advertiser: cluster.DriverVXLAN} {
		t.Run(fmt.Sprint("driver=", driver), func(t *testing.T) {
			c, pid := bridged(t)
			c.Driver = driver
			guest, uplink := wired(t, c, pid)
			for _, tc := range hostFilterCases {
				if want := latitude(may) >= tc.needs; leaves(t, guest, uplink, tc.frame, want) != want {
					t.Errorf("%s: leaves is %v", tc.name, !want)
				}
			}
		})
	}
}

// A port without any filter is what an older agent leaves.
func TestProtectRunningContainer(t *testing.T) {
	reserveForTest(t)
	c, pid := bridged(t)
	c.MAC = ownMAC.String()
	guest, uplink := wired(t, c, pid)
	port, err := netlink.LinkByName(c.Host)
	must(t, err)
	must(t, deleteFilter(port, netlink.HANDLE_MIN_INGRESS, priorityFilter, 0))
	all := Interfaces{c}
	claims := func(when string, want ...string) {
		t.Helper()
		got := slices.DeleteFunc([]string{"10.79.0.5", "10.79.0.6", "10.79.0.1", "10.0.0.9"}, func(ip string) bool {
			return !leaves(t, guest, uplink, arpFrame(ownMAC, ip), slices.Contains(want, ip))
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s it can claim %v, want %v", when, got, want)
		}
	}
	claims("without a filter", "10.79.0.5", "10.79.0.6", "10.79.0.1", "10.0.0.9")
	must(t, netlink.LinkAdd(&netlink.Vxlan{LinkAttrs: netlink.LinkAttrs{Name: "vxlan-vz"}, VxlanId: 42, Port: vxlanPort}))
	status, err := (&Host{Bridge: "br0"}).Sync(netip.MustParseAddr("10.79.0.1"))
	must(t, err)
	if !status.Addresses.Has("10.79.0.1") || !status.Addresses.Has("02:00:00:00:00:01") || status.Addresses.Has(port.Attrs().HardwareAddr.String()) {
		t.Errorf("the host reports %s", status.Addresses)
	}
	all, err = all.Protect(true)
	must(t, err)
	claims("after the upgrade", "10.79.0.5", "10.79.0.6")
	if leaves(t, guest, uplink, ipv4Frame(ownMAC, "10.79.0.5", unix.IPPROTO_UDP, overlay(42)...), false) {
		t.Error("it can send into a VXLAN device of the host")
	}
	must(t, Reserve(cluster.Reserved{Addresses: "10.79.0.6"}))
	claims("when one host has left and one has come", "10.79.0.5", "10.0.0.9")
	for _, on := range []bool{true, false} {
		must(t, Reserve(cluster.Reserved{AntiSpoofing: on}))
		if all.Protected() {
			t.Error("Protected before Protect")
		}
		all, err = all.Protect(false)
		must(t, err)
		if on {
			claims("with anti-spoofing", "10.79.0.5")
		}
	}
	claims("without it again", "10.79.0.5", "10.79.0.6", "10.0.0.9")
}

// A container has been given an address before a host with it joined.
func TestHostDoesNotAnnounceReserved(t *testing.T) {
	reserveForTest(t)
	c, pid := bridged(t)
	c.Addresses = append(c.Addresses, "10.0.0.9/24")
	_, uplink := wired(t, c, pid)
	must(t, Announce(t.Context(), c))
	if seenNow(uplink, gratuitousARP(testMAC, netip.MustParseAddr("10.0.0.9"))) > 0 {
		t.Error("a host's address was announced")
	}
	must(t, Announce(t.Context(), c))
	if seen(uplink, gratuitousARP(testMAC, netip.MustParseAddr("10.79.0.5")), 1) == 0 {
		t.Error("its own address was not announced")
	}
}

func TestNetworkBridgeIsRefused(t *testing.T) {
	if _, err := new(Host).Interfaces("101", cluster.Network{MAC: ownMAC.String(), Bridge: "vzn1"}); err == nil {
		t.Error("a container may be attached to vzn1")
	}
}

func FuzzHostFilter(f *testing.F) {
	reserveForTest(f)
	for _, c := range hostFilterCases {
		f.Add(c.frame)
	}
	p, err := reserved.program(endpoint)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		verdict, _, err := p.Test(frame)
		if err != nil { // the kernel takes no frame that is too short or too long
			return
		}
		if dropped := verdict == 2; !dropped && (int32(verdict) != -1 || slices.Equal(frame[atSourceMAC:atEtherType], hostMAC)) {
			t.Errorf("verdict %d for %x", verdict, frame)
		}
	})
}
