package foreign

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/limittest"
)

// guestWith takes names and texts in turn.
func guestWith(t testing.TB, files ...string) *Guest {
	g := &Guest{}
	for file := range slices.Chunk(files, 2) {
		e := &fstree.Entry{Mode: unix.S_IFREG, Size: int64(len(file[1])), Data: strings.NewReader(file[1]), Extents: []fstree.Extent{{Length: int64(len(file[1]))}}}
		for name := range strings.SplitSeq(file[0], "/") {
			e.Path = e.Path.Join(name)
		}
		if err := g.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	return g
}

func observed(t testing.TB, conf string, g *Guest, running ...NIC) *Container {
	c, err := Parse([]byte(conf))
	if err != nil {
		t.Fatal(err)
	}
	if running != nil {
		c.Observe("live", running)
	}
	c.ObserveGuest(g)
	if err := c.Complete(nil, func(NIC, NIC) (string, error) { return "", nil }); err != nil {
		t.Fatal(err)
	}
	return c
}

// networkOf describes the addresses and routes that a container gets, and the values of its notes.
func networkOf(c *Container) string {
	n := c.Spec.Net
	text := strings.Join(slices.Concat(n.AllAddresses(), strings.Fields(n.Gateway), n.Routes, n.Nameserver), " ")
	for _, note := range c.Notes {
		text += "; " + note.Value
	}
	return text
}

const (
	fixedLXC = "lxc.net.0.type = veth\nlxc.net.0.hwaddr = 02:00:00:00:00:01\nlxc.net.0.ipv4.address = 10.0.0.5/24\n"
	fixedPct = "rootfs: x\nnet0: name=eth0,hwaddr=02:00:00:00:00:01,ip=10.0.0.5/24,gw=10.0.0.1\n"
	networkd = "etc/systemd/system/multi-user.target.wants/systemd-networkd.service"
	nm       = "etc/systemd/system/multi-user.target.wants/NetworkManager.service"
	stanza   = "iface eth0 inet static\n address 10.0.0.6/24\n gateway 10.0.0.1\n"
	both     = "10.0.0.5/24 10.0.0.6/24 10.0.0.1 192.168.50.0/24,via=10.0.0.7"
)

var guests = []struct {
	name, conf, want string
	files            []string
}{
	{"a drop-in beside Proxmox's file", fixedPct, both + "; 1400; 10.0.0.6/24; 10.9.0.0/16 via 10.0.0.7 table 7", []string{networkd, "",
		"etc/systemd/network/eth0.network", "[Match]\nName = eth0\n[Network]\nAddress = 10.0.0.99/24\n",
		"etc/systemd/network/eth0.network.d/a.conf", "[Link]\r\nMTUBytes=1400\r\n[Network]\r\nAddress=10.0.0.6/24\r\n[Route]\nDestination=192.168.50.0/24\nGateway=10.0.0.7\n" +
			"[Route]\nDestination=10.9.0.0/16\nGateway=10.0.0.7\nTable=7\n"}},
	{"networkd does not run", fixedLXC, "10.0.0.5/24", []string{"etc/systemd/network/eth0.network", "[Match]\nName=eth0\n[Network]\nAddress=10.0.0.6/24\n"}},
	{"another interface", fixedLXC, "10.0.0.5/24", []string{networkd, "", "etc/systemd/network/a.network", "[Match]\nName=wg0\n[Network]\nAddress=10.0.0.6/24\n"}},
	{"netplan", fixedLXC, both + " 10.0.0.53; 10.0.0.6/24; 1400; 192.168.50.0/24 via 10.0.0.7 metric 5", []string{"usr/sbin/netplan", "", "etc/netplan/10.yaml", `network:
  ethernets:
    eth0:
      mtu: 1400
      addresses: [10.0.0.5/24, 10.0.0.6/24]
      nameservers: {addresses: [10.0.0.53]}
      routes: [{to: default, via: 10.0.0.1}, {to: 192.168.50.0/24, via: 10.0.0.7, metric: 5}]
`}},
	{"NetworkManager", fixedLXC, both + " 10.0.0.53; 10.0.0.6/24; 10.8.0.0/16", []string{nm, "", "etc/NetworkManager/system-connections/a.nmconnection",
		"[connection]\ntype=ethernet\ninterface-name=eth0\n[ipv4]\nmethod=manual\naddress1=10.0.0.5/24,10.0.0.1\naddress2=10.0.0.6/24\ndns=10.0.0.53;\n" +
			"route1=192.168.50.0/24,10.0.0.7\nroute2=10.8.0.0/16\n"}},
	{"ifcfg", fixedLXC, both + " 10.9.0.0/16,via=10.0.0.8; 10.0.0.6/255.255.255.0", []string{nm, "",
		"etc/sysconfig/network-scripts/ifcfg-eth0", "IPADDR=10.0.0.5\nPREFIX=24\nIPADDR1=\"10.0.0.6\"\nNETMASK1=255.255.255.0\nGATEWAY=10.0.0.1\n",
		"etc/sysconfig/network-scripts/route-eth0", "192.168.50.0/24 via 10.0.0.7 dev eth0\n",
		"etc/sysconfig/network-scripts/route6-eth0", "ADDRESS0=10.9.0.0\nNETMASK0=255.255.0.0\nGATEWAY0=10.0.0.8\n"}},
	{"ifupdown, whose commands stay", fixedLXC, "10.0.0.5/24 10.0.0.6/24 10.0.0.1; 10.0.0.6/255.255.255.0", []string{"sbin/ifup", "",
		"etc/network/interfaces", "source /etc/network/interfaces.d/*\niface eth0 inet static\n address 10.0.0.5/24\n gateway 10.0.0.1\n up ip route add 192.168.50.0/24 via 10.0.0.7\n",
		"etc/network/interfaces.d/a", "iface eth0 inet static\n address 10.0.0.6\n netmask 255.255.255.0\niface eth0:1 inet static\n address 10.0.0.8/24\n"}},
	{"a lease leaves the guest's file in force", strings.Replace(fixedPct, "10.0.0.5/24,gw=10.0.0.1", "dhcp", 1), "dhcp", []string{networkd, "",
		"etc/systemd/network/eth0.network", "[Match]\nName = eth0\n[Network]\nDHCP = ipv4\n", "etc/systemd/network/eth0.network.d/a.conf", "[Network]\nAddress=10.0.0.6/24\n"}},
	{"source is commented out", fixedLXC, "10.0.0.5/24", []string{"sbin/ifup", "", "etc/network/interfaces", "#source /etc/network/interfaces.d/*\n", "etc/network/interfaces.d/a", stanza}},
	{"files that source does not match", fixedLXC, "10.0.0.5/24", []string{"sbin/ifup", "", "etc/network/interfaces", "source /etc/network/interfaces.d/*.cfg\n",
		"etc/network/interfaces.d/a.cfg.old", stanza, "etc/network/interfaces.d/.a.cfg", stanza, "etc/network/large", strings.Repeat("#", maxGuestFile+1)}},
	{"sources in a circle, in another directory", fixedPct, "10.0.0.5/24 10.0.0.6/24 10.0.0.1; 10.0.0.6/24", []string{"sbin/ifup", "", "etc/network/interfaces", "source-directory conf.d\n",
		"etc/network/conf.d/a", "source ../interfaces ../more\n", "etc/network/more", stanza}},
	{"sources that are not read", fixedPct, "10.0.0.5/24 10.0.0.1; /opt/net/*; /etc/network/conf.d/a.old; /etc/network/large", []string{"sbin/ifup", "",
		"etc/network/interfaces", "source /opt/net/*\nsource-directory conf.d\nsource large\n", "etc/network/conf.d/a.old", stanza, "etc/network/large", strings.Repeat("#", maxGuestFile+1)}},
	{"all names but another", fixedLXC, "10.0.0.5/24 10.0.0.6/24; 10.0.0.6/24", []string{networkd, "",
		"etc/systemd/network/a.network", "[Match]\nName=!eth1 eth0\n[Network]\nAddress=10.0.0.7/24\n", "etc/systemd/network/b.network", "[Match]\nName=!eth1\n[Network]\nAddress=10.0.0.6/24\n"}},
	{"names on two lines", fixedLXC, "10.0.0.5/24 10.0.0.6/24; 10.0.0.6/24", []string{networkd, "",
		"etc/systemd/network/a.network", "[Match]\nName=eth0\nName=eth1\nKind=veth\n[Network]\nAddress=10.0.0.6/24\n"}},
	{"a condition that is not understood", fixedLXC, "10.0.0.5/24; 10.0.0.6/24", []string{networkd, "",
		"etc/systemd/network/a.network", "[Match]\nName=eth0\nHost=other\n[Network]\nAddress=10.0.0.6/24\n"}},
	{"a drop-in clears the addresses", fixedLXC, "10.0.0.5/24; 10.0.0.6/24", []string{networkd, "",
		"etc/systemd/network/a.network", "[Match]\nName=eth0\n[Network]\nAddress=10.0.0.6/24\n", "etc/systemd/network/a.network.d/b.conf", "[Network]\nAddress=\nAddress=10.0.0.5/24\n"}},
	{"netplan's later gateway", fixedLXC, "10.0.0.5/24 10.0.0.1", []string{"usr/sbin/netplan", "",
		"etc/netplan/10.yaml", "network: {ethernets: {eth0: {gateway4: 10.0.0.8}}}", "etc/netplan/90.yaml", "network: {ethernets: {eth0: {gateway4: 10.0.0.1}}}"}},
	{"gateways of both versions, and on eth1", fixedPct + "net1: name=eth1,hwaddr=02:00:00:00:00:02,ip6=2001:db8::5/64,gw6=fe80::1\n",
		"10.0.0.5/24 2001:db8::5/64 10.0.0.1 ::/0,via=fe80::1,dev=eth1", nil},
}

func TestGuestsOwnNetworkStaysOrIsListed(t *testing.T) {
	for _, g := range guests {
		if got := networkOf(observed(t, g.conf, guestWith(t, g.files...))); got != g.want {
			t.Errorf("%s:\n got %s\nwant %s", g.name, got, g.want)
		}
	}
}

func TestRunningNetwork(t *testing.T) {
	const conf = "lxc.net.0.type = veth\nlxc.net.1.type = veth\nlxc.net.1.ipv4.address = 10.1.0.5\nlxc.net.2.type = veth\n"
	c := observed(t, conf, guestWith(t, "etc/rc.local", "ip addr add 10.1.0.7/16 dev eth1; ip route add 10.7.0.0/16 via 10.1.0.6\n"),
		NIC{Name: "eth0", MAC: "02:00:00:00:00:01", Addresses: []string{"192.0.2.5/24"}, Routes: []Route{{To: "default", Via: "192.0.2.1"}, {To: "10.5.0.0/16"}}},
		NIC{Name: "eth1", MAC: "02:00:00:00:00:02", Addresses: []string{"10.1.0.5/16", "10.1.0.6/16", "10.1.0.7/16"},
			Routes: []Route{{To: "10.6.0.1", Via: "10.1.0.1"}, {To: "10.7.0.0/16", Via: "10.1.0.6"}}},
		NIC{Name: "eth2", MAC: "02:00:00:00:00:03", Addresses: []string{"dhcp"}, Routes: []Route{{To: "default", Via: "172.16.0.1"}, {To: "10.8.0.0/16", Via: "172.16.0.2"}}},
		NIC{Name: "docker0", MAC: "d", Addresses: []string{"172.17.0.1/16"}})
	const want = "192.0.2.5/24 10.1.0.5/16 10.1.0.6/16 dhcp 192.0.2.1 10.6.0.1/32,via=10.1.0.1,dev=eth1; docker0; 192.0.2.5/24; 10.1.0.6/16; 10.1.0.7/16; 10.7.0.0/16 via 10.1.0.6; 10.8.0.0/16 via 172.16.0.2; " +
		"default via 192.0.2.1; 10.5.0.0/16; 10.6.0.1 via 10.1.0.1"
	if got := networkOf(c); got != want || c.Spec.Hostname != "live" || len(c.NICs[1].OwnAddresses) != 1 {
		t.Errorf("%s\n%+v", got, c)
	}
}

func TestOnlyCommandsThatAddAnAddressKeepItFromTheImport(t *testing.T) {
	for command, adds := range map[string]bool{
		"ip addr add 10.0.0.6/24 dev eth0":                  true,
		"ExecStart=/sbin/ip -4 a add dev eth0 10.0.0.6/24":  true,
		"ifconfig eth0 add 10.0.0.6":                        true,
		"ip rule add from 10.0.0.6 table 5":                 false,
		"ipset add own 10.0.0.6":                            false,
		"ip neigh add proxy 10.0.0.6 dev eth0":              false,
		"ip route add 10.0.0.6 dev eth0":                    false,
		"ip addr add $OTHER dev eth0 && ping -c 1 10.0.0.6": false,
		"true # ip addr add 10.0.0.6/24 dev eth0":           false,
	} {
		c := observed(t, fixedLXC, guestWith(t, "etc/rc.local", command), NIC{Name: "eth0", MAC: "02:00:00:00:00:01", Addresses: []string{"10.0.0.5/24", "10.0.0.6/24"}})
		if got, want := networkOf(c), map[bool]string{true: "10.0.0.5/24; 10.0.0.6/24", false: "10.0.0.5/24 10.0.0.6/24; 10.0.0.6/24"}[adds]; got != want {
			t.Errorf("%s: %s", command, got)
		}
	}
}

func TestHostNameIsWhatTheGuestSaw(t *testing.T) {
	const systemd, lxc, pct = "usr/lib/systemd/systemd", "lxc.uts.name = web\n", "rootfs: x\nhostname: web.example.test\n"
	for _, c := range [][4]string{
		{lxc, systemd, "# own\nmail\n", "mail"},
		{lxc, "etc/init.d/hostname", "mail", "mail"},
		{lxc, "bin/busybox", "mail", "web"},
		{lxc, systemd, "LXC_NAME\n", "web"},
		{pct, systemd, "web\n", "web"},
		{pct, systemd, "stale\n", "web.example.test"},
	} {
		if got := observed(t, c[0], guestWith(t, c[1], "", "etc/hostname", c[2])).Spec.Hostname; got != c[3] {
			t.Errorf("%q: %s", c, got)
		}
	}
}

func TestLimits(t *testing.T) {
	limittest.Try(t, "size of a configuration", func(_ *testing.T, n int64) error {
		const head = "lxc.arch = amd64\n"
		_, err := translate(head + strings.Repeat("#", int(n)-len(head)))
		return err
	})
	limittest.Try(t, "settings of a configuration", func(_ *testing.T, n int64) error {
		var text strings.Builder
		for i := range n {
			fmt.Fprintf(&text, "lxc.mount.entry = /%d %[1]d none bind\n", i)
		}
		_, err := translate(text.String())
		return err
	})
	unread := func(g *Guest) error {
		if c := observed(t, fixedLXC, g); len(c.Notes) > 0 {
			return fmt.Errorf("listed: %v", c.Notes)
		}
		return nil
	}
	limittest.Try(t, "size of a guest's network file", func(t *testing.T, n int64) error {
		return unread(guestWith(t, "sbin/ifup", "", "etc/network/interfaces", strings.Repeat("\n", int(n))))
	})
	limittest.Try(t, "network files and boot scripts of a guest", func(t *testing.T, n int64) error {
		var files []string
		for i := range n {
			files = append(files, fmt.Sprint("etc/local.d/", i), strings.Repeat("ip route add 10.0.0.1\n", 2900))
		}
		return unread(guestWith(t, files...))
	})
	limittest.Try(t, "addresses of an interface, with a guest's own", func(t *testing.T, n int64) error {
		text := ""
		for i := range n - 1 {
			text += fmt.Sprintf("iface eth0 inet static\naddress 10.0.0.%d/24\n", 10+i)
		}
		if kept := observed(t, fixedLXC, guestWith(t, "sbin/ifup", "", "etc/network/interfaces", text)).Spec.Net.Addresses; len(kept) < int(n) {
			return fmt.Errorf("it has %v", kept)
		}
		return nil
	})
	limittest.Try(t, "a guest's own settings of an interface", func(t *testing.T, n int64) error {
		return unread(guestWith(t, "sbin/ifup", "", "etc/network/interfaces", "iface eth0 inet static\n"+strings.Repeat("address 10.0.0.5/24\n", int(n))))
	})
}

// Whatever a guest has in its files, the parameters are valid and give it nothing of the node.
func FuzzGuestFiles(f *testing.F) {
	for _, g := range guests {
		for file := range slices.Chunk(g.files, 2) {
			f.Add(file[1])
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		files := []string{networkd, "", nm, "", "sbin/ifup", "", "sbin/netplan", "", "lib/systemd/systemd", ""}
		for _, name := range []string{"hostname", "rc.local", "network/interfaces", "network/more", "netplan/a.yaml", "systemd/network/a.network", "NetworkManager/system-connections/a", "sysconfig/network-scripts/route-eth0"} {
			files = append(files, "etc/"+name, text)
		}
		c := observed(t, "lxc.idmap = u 0 100000 65536\n"+fixedLXC, guestWith(t, files...))
		if err := c.Spec.WithDefaults().Validate(); err != nil || c.Spec.Privileged || c.Spec.UsesHost() {
			t.Errorf("%+v, %v", c.Spec, err)
		}
	})
}
