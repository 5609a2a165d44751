package vm

import (
	"cmp"
	"strings"
	"testing"
)

// multicastInit leaves a first host as the setup of an earlier release did.
const multicastInit = `conf=/etc/vzcluster/setup.conf
printf -- '--%s\n' address=192.0.2.21 master=192.0.2.21 gateway=10.213.0.1 vni=77 >$conf
systemctl enable --now vzcluster-network
vzcluster-setup init --bridge vzbr0 --gateway 10.213.0.1 --ram-guarantee 40%
sed -i s/--bridge=vzbr0/--vni=77/ $conf`

// TestConversion extends an installation with the multicast network, and converts it as docs/upgrading.md says.
func TestConversion(t *testing.T) {
	l := newLab(t)
	defer l.finish()
	n1, n2 := l.addPackagedHost(debian13, cmp.Or(*oldDist, repo+"/dist")), l.addPackagedHost(debian13, repo+"/dist")
	n1.waitSSH(t)
	n2.waitSSH(t)
	g := &guest{l, "101", "10.213.1.1"}
	const outward = "ping -c 1 -w 60 " + outsideIP // there is no route back, so this needs NAT

	check(t, "an upgraded installation takes another host, and its container migrates there", func(t *testing.T) {
		if *oldDist == "" {
			n1.sh(t, multicastInit)
		} else {
			n1.sh(t, "vzcluster-setup init; dpkg -i dist/*.deb")
		}
		n2.sh(t, n1.sh(t, "vzcluster-setup join-command"))
		l.workstation(t)
		n1.waitAgent(t, 0)
		n2.waitAgent(t, 0)
		run(t, l.ctl, "template", "import", "busybox", cacheDir+"/templates/busybox.tar")
		g.do(t, "create", "--ostemplate=busybox", "--on=n1", "--ipadd", g.ip+"/16", "--start")
		g.move(t)
		g.sh(t, outward)
		if out := run(t, l.ctl, "placement", "status"); *oldDist == "" && !strings.Contains(out, "40% of --ram") {
			t.Error(out)
		}
	})
	check(t, "its NAT is back after a reload of the firewall", func(t *testing.T) {
		n1.sh(t, "nft -f /etc/nftables.conf")
		eventually(t, "the table is back", func() bool { return n1.succeeds("nft list table ip vzcluster-nat") })
		g.sh(t, outward)
	})
	check(t, "the plan for its first host names the gateway", func(t *testing.T) {
		if plan := n1.sh(t, "vzctl-cluster --timeout=3m evacuate n1 --plan 2>&1"); !strings.Contains(plan, "10.213.0.1") {
			t.Error(plan)
		}
	})
	check(t, "the conversion keeps the container running, with its address", func(t *testing.T) {
		refused(t, "still on vzbr0", n2.ssh, "vzcluster-setup convert")
		g.serveCounter(t)
		for _, h := range l.hosts {
			starts := h.node().AgentStarts
			h.sh(t, "vzcluster-setup convert --nat-address "+natIP+"; test ! -e /sys/class/net/vzbr0")
			h.waitAgent(t, starts)
		}
		net := g.record(t).Spec.Net
		equal(t, "network and address", net.Name+" "+strings.Join(net.Addresses, " "), "main 10.213.1.1/16")
		c, from := g.dialOut(t)
		equal(t, "the outward connection's source", from, natIP)
		g.move(t)
		c.alive(t)
	})
	check(t, "a node becomes a master too", func(t *testing.T) {
		n2.sh(t, n1.sh(t, "vzcluster-setup join-command --as-master"))
		equal(t, "masters", n2.sh(t, "vzctl-cluster --timeout=3m master list -H -o id | xargs"), "n1 n2")
	})
}
