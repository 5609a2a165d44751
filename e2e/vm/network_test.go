package vm

import (
	"fmt"
	"strings"
	"testing"
)

// TestNetworks has what the build machine's kernel may lack: VLANs, and the tc filters as modules.
func TestNetworks(t *testing.T) {
	l, n1, n2 := newCluster(t, debian13)
	defer l.finish()
	var server, peer *guest
	l.seed(func() { server, peer = l.createCounter("101"), l.create(t, "102", "busybox") }, "busybox")
	l.boot(debian13)
	for _, line := range []string{
		"thirty --driver bridged --vlan 30 --subnet 10.30.0.0/24 --subnet fd30::/64",
		"forty --driver bridged --vlan 40 --subnet 10.30.0.0/24",
		"public --driver routed --subnet 192.0.2.0/24",
	} {
		run(t, append([]string{l.ctl, "network", "create"}, strings.Fields(line)...)...)
	}
	eventually(t, "both nodes have the networks", func() bool { return len(n1.node().Info.Net.Networks)+len(n2.node().Info.Net.Networks) == 8 })
	server.do(t, "set", "--network", "public", "--netif", "eth1,network=thirty,ip=10.30.0.1,ip=fd30::1")
	peer.do(t, "set", "--network", "thirty", "--ipdel", "all", "--ipadd", "10.30.0.2", "--ipadd", "fd30::2")
	server.do(t, "start")
	peer.do(t, "start")
	c := server.connect(t)
	const pings = "ping -c 1 -w 30 10.30.0.1; ping -c 1 -w 30 fd30::1"

	check(t, "connections survive a migration in a VLAN and in a routed network", func(t *testing.T) {
		peer.background(t, "while sleep 0.5; do echo; done | nc 10.30.0.1 6379 >/count")
		count := func() string { return peer.sh(t, "tail -n 1 /count 2>/dev/null || :") }
		eventually(t, "the peer counts", func() bool { return count() != "" })
		server.move(t)
		c.alive(t)
		before := count()
		eventually(t, "the peer counts on", func() bool { return count() != before })
		peer.sh(t, pings)
	})
	check(t, "its frames cross the LAN with the VLAN's tag", func(t *testing.T) {
		n2.sh(t, "grep -q 'VID: 30' /proc/net/vlan/vzu1; test $(cat /sys/class/net/vzu1/statistics/rx_packets) -gt 0")
	})
	check(t, "another VLAN does not reach it", func(t *testing.T) {
		peer.do(t, "set", "--network", "forty", "--ipdel", "fd30::2")
		peer.sh(t, "if ping -c 3 -w 5 10.30.0.1; then exit 1; fi")
	})
}

// TestSecurityGroups has the filters pass the eBPF verifiers of both of Debian's kernels.
func TestSecurityGroups(t *testing.T) {
	l, _, _ := newCluster(t, debian12)
	defer l.finish()
	var server, peer *guest
	l.seed(func() { server, peer = l.createCounter("101"), l.create(t, "102", "busybox") }, "busybox")
	l.boot(debian12, debian13)
	run(t, l.ctl, "security-group", "create", "peers", "--rule", "in tcp 1")
	many := []string{l.ctl, "security-group", "create", "server", "--rule", "in tcp 6379 from " + outsideIP, "--rule", "in icmp from peers", "--rule", "out icmp"}
	for i := range 97 {
		many = append(many, "--rule", fmt.Sprintf("in udp %d,%d-%d from fd00:%x::/64", 1000+i, 2000+2*i, 2001+2*i, i+1))
	}
	run(t, many...)
	server.do(t, "set", "--security-group", "server")
	server.do(t, "start")
	peer.do(t, "start")
	c := server.connect(t)
	enforced := func(t *testing.T) {
		peer.do(t, "set", "--security-group", "none")
		peer.sh(t, "if ping -c 2 -w 4 "+server.ip+"; then exit 1; fi")
		peer.do(t, "set", "--security-group", "peers")
		peer.sh(t, "ping -c 1 -w 30 "+server.ip)
		equal(t, "the answer to a stranger", peer.sh(t, "echo | nc -w 4 "+server.ip+" 6379 || :"), "")
		eventually(t, "the drop is counted", func() bool { return strings.Contains(server.do(t, "show"), "last: in tcp 6379 from "+peer.ip) })
		server.connect(t).alive(t)
	}
	check(t, "the rules hold on Linux 6.1", enforced)
	check(t, "a connection survives the move to Linux 6.12", func(t *testing.T) {
		server.move(t)
		c.alive(t)
	})
	check(t, "the rules hold there", enforced)
}
