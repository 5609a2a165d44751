//go:build failpoints

package network

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const small = " --ostemplate busybox --ram 32M --diskspace 64M --cpus 0.1"

func TestAddressesInUse(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		text string
	}{
		{"--ipadd 10.77.0.11/16", 4, "master m1 has this address"},
		{"--ipadd 10.77.0.22/16", 4, "node n2 has this address"},
		{"--ipadd 10.77.255.255/16", 2, "broadcast"},
		{"--ipadd " + Client4 + "/16", 4, "is in use"},
		{"--ipadd " + Client6 + "/64", 4, "is in use"},
		{"--network routed --ipadd " + Client4, 4, "is in use"},
		{"--network bridged --ipadd 10.77.0.1", 4, "gateway"},
		{"--network vxlan --ipadd 10.77.9.9", 2, "not in network vxlan"},
		{"--ipadd 192.0.2.9", 2, "prefix length"},
		{"--ipadd auto", 2, "no such address pool"},
		{"--network none --ipadd auto", 3, "unknown"},
	} {
		refused(t, "create x"+small+" "+c.args, c.code, c.text)
	}
}

func TestPoolAndPlacement(t *testing.T) {
	sh(t, lab.ClientHost, "ip addr add 10.77.5.2/16 dev eth0")
	ctl(t, "network create few --driver routed --subnet 10.77.0.0/16 --range 10.77.5.1-10.77.5.4 --nodes n2")
	ctl(t, "create few --count 3 --network few --ipadd auto --start"+small)
	has(t, ctl(t, "network show few"), "10.77.5.1/16", "!10.77.5.2/16", "10.77.5.3/16", "10.77.5.4/16")
	has(t, ctl(t, "list -H -o node"), "n2", "!n1")
	refused(t, "create more --network few --ipadd auto"+small, 4, "no free address")
	refused(t, "migrate few-1 --to n1", 4, "no network few")
	refused(t, "network remove few", 4, "is in it")
	refused(t, "network set few --nodes n1", 4, "needs it on node n2")
	ctl(t, "network set few --nodes all")
	ctl(t, "migrate few-1 --to n1")

	var few cluster.NetworkStatus
	harness.Check(t, l.JSON(timely(t), &few, "network", "show", "few"))
	for _, lease := range few.Leases {
		ctl(t, "destroy --yes --force "+lease.CTID)
	}
	before := strings.Count(sh(t, "n2", "ip -br link"), "\n")
	ctl(t, "network remove few")
	if after := strings.Count(sh(t, "n2", "ip -br link"), "\n"); after > before-3 {
		t.Errorf("n2 had %d devices, and has %d without the network's three", before, after)
	}

	r, err := l.CLI(timely(t), "network", "create", "lost", "--driver", "bridged", "--bridge", "br9")
	harness.Check(t, err)
	has(t, r.Stderr, "node n1 does not have it", "br9")
	refused(t, "create x --network lost"+small, 4, "no network lost")
	ctl(t, "network remove lost")
}

func TestSetTakesEffectAtOnce(t *testing.T) {
	g := start(t, "live", "n1", "--ipadd 10.77.6.1")
	c := connect(t, g)
	const look = "hostname; cat /etc/hostname /etc/hosts /etc/resolv.conf; ip -o addr; ip route"
	inside(t, g, "echo '192.0.2.7 mine' >>/etc/hosts; echo 'options ndots:2' >>/etc/resolv.conf; ip addr add 10.77.6.99/16 dev eth0")
	out := ctl(t, "set live --diskspace 128M --hostname new.example.test --nameserver 10.77.0.11 --nameserver fd77::1 --searchdomain example.test --ipadd 10.77.6.2 --ipadd fd77::6:2/64")
	has(t, out, "!next start")
	has(t, inside(t, g, look), "new.example.test\nnew.example.test\n", "10.77.6.2 new.example.test new\n", "192.0.2.7 mine", "! live", "options ndots:2",
		"nameserver 10.77.0.11\nnameserver fd77::1\n", "!nameserver 10.77.0.1\n", "search example.test", "10.77.6.2/16", "fd77::6:2/64")
	c.unbroken(t)

	g.Addresses = []netip.Addr{netip.MustParseAddr("10.77.6.2"), netip.MustParseAddr("fd77::6:2")}
	c = connect(t, g)
	ctl(t, "set live --ipdel 10.77.6.1")
	has(t, inside(t, g, look), "!10.77.6.1", "10.77.6.99/16", "default via 10.77.0.1")
	c.unbroken(t)

	refused(t, "set live --bridge br9", 4, "no bridge br9")
	inside(t, g, "ip link add eth1 type bridge") // the name is taken, which only the agent finds out
	refused(t, "set live --netif eth1,network=vxlan,ip=auto", 4, "could not apply")
	refused(t, "migrate live --to n2", 4, "not in force")
	c.unbroken(t)
	inside(t, g, "ip link del eth1")
	ctl(t, "set live --netif-del eth1")

	ctl(t, "set live --network routed")
	has(t, inside(t, g, look), "default via 169.254.0.1")
	ctl(t, "set live --ipdel 10.77.6.2 --ipadd 10.77.6.3")
	has(t, sh(t, "n1", "ip route show proto 118; ip neigh show proxy"), "10.77.6.3", "!10.77.6.2")
	g.Addresses[0] = netip.MustParseAddr("10.77.6.3")
	c = connect(t, g)
	ctl(t, "migrate live --to n2")
	c.unbroken(t)

	ctl(t, "stop live --force")
	ctl(t, "set live --hostname other --nameserver inherit --searchdomain none")
	ctl(t, "start live")
	has(t, inside(t, g, look), "other\nother\n", "10.77.6.3 other\n", "!example.test", "nameserver 10.77.0.1\n", "192.0.2.7 mine")
}

func TestSeveralInterfacesWithARate(t *testing.T) {
	g := start(t, "multi", "n1", "--network routed --ipadd auto --netif eth1,network=vxlan,ip=auto --rate 8mbit")
	peer := start(t, "peer", "n2", "--network vxlan --ipadd auto")
	c := connect(t, Guest{Addresses: g.Addresses[:2]})
	inside(t, g, "ip route add 192.0.2.0/24 via 10.50.0.1 dev eth1; echo 2 >/proc/sys/net/ipv4/conf/eth1/arp_ignore")
	ctl(t, "migrate multi --to n2")
	runsOn(t, g, "n2")
	c.unbroken(t)
	has(t, inside(t, g, "ip route; grep . /proc/sys/net/ipv4/conf/eth*/arp_ignore"), "192.0.2.0/24 via 10.50.0.1 dev eth1", "eth1/arp_ignore:2")

	// However busy the machine is, a limit does not let more pass.
	_, took := exchange(t, guestNet(t, peer), guestNet(t, g), g.Addresses[2], 500_000)
	if least := 400 * time.Millisecond; min(took[0], took[1]) < least {
		t.Errorf("4 Mbit at 8 Mbit/s took %v in and %v out", took[0], took[1])
	}
	eventually(t, "the traffic is counted", func() bool {
		var d struct{ Usage cluster.Usage }
		inside(t, g, "seq 20000 >/dev/null") // the counters of an idle container are read seldom
		return l.JSON(timely(t), &d, "show", "multi") == nil && d.Usage.NetRxBytes > 500_000 && d.Usage.NetTxBytes > 500_000
	})
	ctl(t, "set multi --rate 1gbit")
	has(t, sh(t, "n2", "tc qdisc"), "rate 1Gbit", "!rate 8Mbit")
	ctl(t, "set multi --rate none --netif-del eth1 --netif eth2,network=vxlan,ip=10.50.0.200")
	has(t, sh(t, "n2", "tc qdisc; ip -br link"), "!tbf", "!vi"+g.CTID, "!vz"+g.CTID+".1")
	exchange(t, guestNet(t, peer), guestNet(t, g), netip.MustParseAddr("10.50.0.200"), 1<<20)
	c.unbroken(t)
	has(t, sh(t, "n1", "ip -br link"), "!vi"+g.CTID, "!vz"+g.CTID)
}

func TestNAT(t *testing.T) {
	g := start(t, "nat", "n1", "--network vxlan --ipadd auto")
	leavesBy := func(node string) {
		t.Helper()
		for to, want := range map[string]string{Client4: "10.77.0.2" + node, Client6: "fd77::2" + node} {
			if source, _ := exchange(t, guestNet(t, g), l.HostNet(lab.ClientHost), netip.MustParseAddr(to), 1<<20); source != want {
				t.Errorf("the client sees %s, not %s", source, want)
			}
		}
	}
	leavesBy("3")
	ctl(t, "migrate nat --to n2")
	runsOn(t, g, "n2")
	leavesBy("3")
	moveGateway := func(from, to string) {
		ctl(t, "network set vxlan --gateway-node "+to)
		const look = "nft list tables; ip -br addr"
		eventually(t, "the gateway has moved", func() bool {
			old := sh(t, from, look)
			return !strings.Contains(old, "vzcluster-net") && !strings.Contains(old, "fd50::1/") && strings.Contains(sh(t, to, look), "vzcluster-net")
		})
	}
	defer moveGateway("n1", "n3")
	moveGateway("n3", "n1")
	leavesBy("1")
}

// Without its agent, a node must stop answering for a routed container that is started elsewhere.
func TestGuardWithdrawsRoutes(t *testing.T) {
	g := start(t, "guarded", "n1", "--storage shared --ha yes --network routed --ipadd auto --netif eth1,network=vxlan,ip=auto")
	g.Addresses = g.Addresses[:2]
	connect(t, g)
	sh(t, "n1", "ip neigh del proxy "+g.Addresses[0].String()+" dev vzbr0") // as a loss of the carrier does
	eventually(t, "the proxy entry is repaired", func() bool { return strings.Contains(sh(t, "n1", "ip neigh show proxy"), g.Addresses[0].String()) })

	harness.Check(t, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGKILL))
	defer func() {
		harness.Check(t, l.Lab.Start("n1"))
		harness.Check(t, l.Lab.WaitReady(timely(t)))
	}()
	runsOn(t, g, "n2")
	has(t, sh(t, "n1", "ip route show proto 118; ip -6 route show proto 118; ip neigh show proxy"), "!"+g.Addresses[0].String(), "!"+g.Addresses[1].String())
	connect(t, g)
}
