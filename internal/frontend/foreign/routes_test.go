package foreign

import (
	"strings"
	"testing"
)

const (
	bareLXC = "lxc.net.0.type = veth\nlxc.net.0.hwaddr = 02:00:00:00:00:01\n"
	twoLXC  = fixedLXC + "lxc.net.1.type = veth\nlxc.net.1.hwaddr = 02:00:00:00:00:02\nlxc.net.1.ipv4.address = 10.1.0.5/24\n"
	dhcpPct = "rootfs: x\nnet0: name=eth0,hwaddr=02:00:00:00:00:01,ip=dhcp\n"
)

// runs describes eth0 or eth1 of a running container. A route is "TO VIA", and perhaps its metric.
func runs(name, addresses string, routes ...string) NIC {
	n := NIC{Name: name, MAC: "02:00:00:00:00:0" + string(name[3]+1), Addresses: strings.Fields(addresses)}
	for _, text := range routes {
		words := strings.Fields(text)
		r := Route{To: words[0], Via: words[1]}
		if len(words) > 2 {
			r.Extra = []string{"metric " + words[2]}
		}
		n.Routes = append(n.Routes, r)
	}
	return n
}

// meaning is a guest, what the container gets, and a part of each note that it has. After a ! comes one that it lacks.
type meaning struct {
	name, conf string
	files      []string
	running    []NIC
	gets       string
	notes      []string
}

func checkMeanings(t *testing.T, all []meaning) {
	for _, m := range all {
		c := observed(t, m.conf, guestWith(t, m.files...), m.running...)
		if got, _, _ := strings.Cut(networkOf(c), ";"); got != m.gets {
			t.Errorf("%s:\n got %s\nwant %s", m.name, got, m.gets)
		}
		var notes string
		for _, n := range c.Notes {
			notes += n.Value + ": " + n.Reason + "\n"
		}
		for _, text := range m.notes {
			if text, lacks := strings.CutPrefix(text, "!"); strings.Contains(notes, text) == lacks {
				t.Errorf("%s: %q, wanted: %t, in\n%s", m.name, text, !lacks, notes)
			}
		}
	}
}

func interfacesWith(lines ...string) []string {
	return []string{"sbin/ifup", "", "etc/network/interfaces", "iface eth0 inet static\n address 10.0.0.5/24\n" + strings.Join(lines, "\n") + "\n"}
}

func profileWith(lines string) []string {
	return []string{nm, "", "etc/NetworkManager/system-connections/a", "[connection]\ntype=ethernet\n" + lines}
}

func TestCommandsThatAddRoutes(t *testing.T) {
	const add, fails = "ip route add default via 10.0.0.7", "File exists"
	live := []NIC{runs("eth0", "10.0.0.5/24", "default 10.0.0.7")}
	sourced := runs("eth0", "10.0.0.5/24", "default 10.0.0.7")
	sourced.Routes[0].Extra = []string{"src 10.0.0.5"}
	checkMeanings(t, []meaning{
		{"with a source", bareLXC, interfacesWith("post-up " + add + " src 10.0.0.5"), []NIC{sourced}, "10.0.0.5/24 10.0.0.7", []string{"!" + fails}},
		{"post-up", bareLXC, interfacesWith("post-up " + add), live, "10.0.0.5/24 10.0.0.7", []string{"!" + fails}},
		{"post-up in an archive", fixedLXC, interfacesWith("post-up " + add), nil, "10.0.0.5/24 10.0.0.7", []string{"!" + fails}},
		{"another table", fixedLXC, interfacesWith("post-up " + add + " table 7"), nil, "10.0.0.5/24", []string{"!" + fails}},
		{"a variable", bareLXC, interfacesWith("post-up ip route add default via $GW"), live, "10.0.0.5/24 10.0.0.7", []string{fails}},
		{"rc.local", fixedLXC, []string{"etc/rc.local", add}, live, "10.0.0.5/24 10.0.0.7", []string{add + ": ", fails}},
		{"rc.local in an archive", fixedLXC, []string{"etc/rc.local", add}, nil, "10.0.0.5/24", []string{fails}},
		{"replace", fixedLXC, []string{"etc/rc.local", "ip route replace default via 10.0.0.7"}, live, "10.0.0.5/24 10.0.0.7", []string{"!" + fails}},
		{"a script that is not read", bareLXC, interfacesWith("post-up /opt/routes"), live, "10.0.0.5/24 10.0.0.7", []string{fails}},
		{"Proxmox's own commands", strings.Replace(fixedPct, "10.0.0.1", "10.9.9.9", 1),
			interfacesWith("# --- BEGIN PVE ---", "post-up ip route add 10.9.9.9 dev eth0", "post-up ip route add default via 10.9.9.9 dev eth0", "# --- END PVE ---"),
			[]NIC{runs("eth0", "10.0.0.5/24", "default 10.9.9.9")}, "10.0.0.5/24 10.9.9.9", []string{"!" + fails}},
		{"a command adds only the spare route", fixedLXC, []string{"etc/rc.local", "ip route add 10.7.0.0/16 via 10.0.0.8 metric 9"},
			[]NIC{runs("eth0", "10.0.0.5/24", "10.7.0.0/16 10.0.0.7", "10.7.0.0/16 10.0.0.8 9")}, "10.0.0.5/24 10.7.0.0/16,via=10.0.0.7", nil},
	})
}

func TestRouteInUseIsImported(t *testing.T) {
	const two, second, spare = "10.0.0.5/24 10.1.0.5/24", " 0.0.0.0/0,via=10.1.0.1,dev=eth1", "is the one in use"
	netplan := func(ethernets string) []string {
		return []string{"usr/sbin/netplan", "", "etc/netplan/a.yaml", "network: {ethernets: {" + ethernets + "}}"}
	}
	leased := runs("eth1", "dhcp", "default 10.1.0.1 100")
	checkMeanings(t, []meaning{
		{"running", twoLXC, nil, []NIC{runs("eth0", "10.0.0.5/24", "default 10.0.0.1 200"), runs("eth1", "10.1.0.5/24", "default 10.1.0.1 100")},
			two + second, []string{"default via 10.0.0.1 metric 200: default via 10.1.0.1 metric 100 on eth1 " + spare}},
		{"the guest has replaced its gateway", fixedPct, nil, []NIC{runs("eth0", "10.0.0.5/24", "default 10.0.0.7")}, "10.0.0.5/24 10.0.0.7", []string{spare}},
		{"a lease is in use", fixedLXC + "lxc.net.1.type = veth\n", nil, []NIC{runs("eth0", "10.0.0.5/24", "default 10.0.0.1 200"), leased},
			"10.0.0.5/24 dhcp", []string{spare, "gateway of eth0's network"}},
		{"a command's route is in use", fixedLXC, []string{"etc/rc.local", "ip route add 10.7.0.0/16 via 10.0.0.8 metric 1"},
			[]NIC{runs("eth0", "10.0.0.5/24", "10.7.0.0/16 10.0.0.8 1", "10.7.0.0/16 10.0.0.7 9")}, "10.0.0.5/24", []string{spare}},
		{"IPv6 without a metric", fixedLXC, nil, []NIC{runs("eth0", "10.0.0.5/24 fd00::5/64", "default fd00::1", "default fd00::2 100")}, "10.0.0.5/24 fd00::5/64 fd00::2", nil},
		{"netplan", twoLXC, netplan("eth0: {routes: [{to: 10.7.0.0/16, via: 10.0.0.8, metric: 20}, {to: 10.7.0.0/16, via: 10.0.0.7, metric: 3}, " +
			"{to: default, via: 10.0.0.1, metric: 200}]}, eth1: {routes: [{to: 0.0.0.0/0, via: 10.1.0.1, metric: 100}]}"), nil, two + " 10.7.0.0/16,via=10.0.0.7" + second, nil},
		{"beside a lease in an archive", fixedLXC + "lxc.net.1.type = veth\n", netplan("eth0: {routes: [{to: default, via: 10.0.0.1, metric: 200}]}, eth1: {dhcp4: true}"), nil,
			"10.0.0.5/24 10.0.0.1", []string{"the lease of eth1"}},
		{"ifupdown", twoLXC, interfacesWith("gateway 10.0.0.1", "metric 200", "iface eth1 inet static", "gateway 10.1.0.1"), nil, two + second, nil},
		{"NetworkManager", twoLXC, append(profileWith("interface-name=eth0\n[ipv4]\ngateway=10.0.0.1\n"),
			"etc/NetworkManager/system-connections/b", "[connection]\ntype=ethernet\ninterface-name=eth1\n[ipv4]\ngateway=10.1.0.1\nroute-metric=50\n"), nil, two + second, nil},
		{"never-default", fixedLXC, profileWith("[ipv4]\ngateway=10.0.0.1\nnever-default=true\n"), nil, "10.0.0.5/24", nil},
		{"ifcfg", twoLXC, []string{nm, "", "etc/sysconfig/network-scripts/ifcfg-eth0", "GATEWAY=10.0.0.1\nDEFROUTE=no\n", "etc/sysconfig/network-scripts/ifcfg-eth1", "GATEWAY=10.1.0.1\n",
			"etc/sysconfig/network-scripts/route-eth0", "10.7.0.0/16 via 10.0.0.8 metric 9\n10.7.0.0/16 via 10.0.0.7 metric 2\n10.8.0.0/16 via 10.0.0.7 metric 2 table 7\n"}, nil,
			two + " 10.7.0.0/16,via=10.0.0.7" + second, nil},
	})
}

func TestRoutesBesideALease(t *testing.T) {
	const settings, lost = "[ipv4]\nmethod=auto\nroute1=10.7.0.0/16,10.0.0.8\n[ipv6]\nmethod=manual\naddress1=fd00::5/64,fd00::1\n", "vzcluster-own-network"
	own := profileWith("interface-name=eth0\n" + settings)
	live := []NIC{runs("eth0", "dhcp fd00::5/64", "10.7.0.0/16 10.0.0.8 100", "default fd00::1 100")}
	checkMeanings(t, []meaning{
		{"the guest keeps its profile", bareLXC, own, live, "dhcp", []string{"!" + lost}},
		{"dhcp in the configuration", dhcpPct, append(own, "etc/NetworkManager/system-connections/.pve-ignore.a", ""), live, "dhcp", []string{"!" + lost}},
		{"the configuration has the IPv6 address", strings.Replace(dhcpPct, "dhcp", "dhcp,ip6=fd00::5/64", 1), own, live, "dhcp fd00::5/64 fd00::1", []string{lost, "!only if the guest adds it"}},
		{"a profile that the node replaces", bareLXC, profileWith(settings), live, "dhcp fd00::5/64 fd00::1", []string{lost}},
		{"the same in an archive", dhcpPct, profileWith(settings), nil, "dhcp fd00::5/64 fd00::1", []string{"10.7.0.0/16 via 10.0.0.8"}},
		{"netplan by the MAC address", bareLXC, []string{"usr/sbin/netplan", "", "etc/netplan/a.yaml", `network: {ethernets: {a: {match: {macaddress: "02:00:00:00:00:01"}, dhcp4: true}}}`},
			live, "dhcp fd00::5/64 fd00::1", []string{lost}},
		{"an IPv6 gateway without a fixed address", fixedLXC, nil, []NIC{runs("eth0", "10.0.0.5/24", "default fe80::1")}, "10.0.0.5/24", []string{"default via fe80::1", lost}},
	})
}

func TestOnlyFilesInForceAreTaken(t *testing.T) {
	own := append(interfacesWith("gateway 10.0.0.1"), "etc/vzcluster-own-network", "")
	live := []NIC{runs("eth0", "10.0.0.5/24", "default 10.0.0.1")}
	checkMeanings(t, []meaning{
		{"the guest has opted out", bareLXC, own, live, "", nil},
		{"and its configuration has an address", fixedLXC, own, nil, "10.0.0.5/24", []string{"--conf"}},
		{"a drop-in for netplan's file", fixedLXC, []string{"usr/sbin/netplan", "", "etc/netplan/a.yaml", "network: {ethernets: {eth0: {}}}",
			"etc/systemd/network/10-netplan-eth0.network.d/a.conf", "[Route]\nDestination=10.7.0.0/16\nGateway=10.0.0.7\n"}, nil, "10.0.0.5/24 10.7.0.0/16,via=10.0.0.7", nil},
		{"two profiles", fixedLXC, append(profileWith("[ipv4]\naddress1=10.0.0.6/24,10.0.0.1\n"),
			"etc/NetworkManager/system-connections/b", "[connection]\ntype=ethernet\nautoconnect-priority=5\n[ipv4]\ngateway=10.0.0.2\n"), nil, "10.0.0.5/24 10.0.0.2", nil},
	})
}
