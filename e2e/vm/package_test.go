package vm

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// natIP is the spare address of the lab's LAN.
const natIP = "192.0.2.50"

// addPackagedHost boots a bare host that has the packages of a directory installed, and those of this tree in /root/dist.
func (l *lab) addPackagedHost(release, packages string) *host {
	h := l.addHost(release)
	h.install(cacheDir+"/templates/busybox.tar", "/root/busybox.tar")
	h.put("/etc/systemd/system/vzmaster.service.d/lab.conf",
		"[Service]\nExecStart=\nExecStart=vzmaster $VZMASTER_OPTS --report-period=4s --lease=3m --election-timeout=15s --disk-limit=5m --prepare-timeout=4m --switch-timeout=4m\n")
	h.slacken("vzmaster", "vznode")
	run(l.t, "cp", "-rL", repo+"/dist", h.root+"/root")
	run(l.t, "cp", "-rL", packages, h.root+"/root/first")
	run(l.t, "chroot", h.root, "sh", "-c", "dpkg -i /root/first/*.deb")
	h.powerOn(l.t, release)
	return h
}

// workstation makes the tests an administrator with the packaged command line, which runs outside the hosts.
func (l *lab) workstation(t *testing.T) {
	write(t, l.path("context"), l.hosts[0].sh(t, "vzctl-cluster --timeout=3m user add ops --role admin >&2; cat ops.context.json; rm ops.context.json"), 0o600)
	l.ctl = l.script("vzctl-cluster", binDir+"/vzctl-cluster --yes --timeout=3m --config "+l.path("context"))
}

func lastLine(text string) string { return text[strings.LastIndex(text, "\n")+1:] }

// serveCounter starts what [guest.connect] talks to.
func (g *guest) serveCounter(t *testing.T) {
	g.sh(t, "echo '"+countScript+"' >/bin/count; chmod +x /bin/count")
	g.background(t, countServer)
}

// dialOut has the container open a connection to the tests, over which they count. It returns the address that it comes from.
func (g *guest) dialOut(t *testing.T) (c *client, from string) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(outsideIP)})
	must(t, err)
	defer listener.Close()
	must(t, listener.SetDeadline(time.Now().Add(stepLimit)))
	g.background(t, fmt.Sprintf("/bin/busybox nc %s %d -e /bin/count", outsideIP, listener.Addr().(*net.TCPAddr).Port))
	conn, err := listener.Accept()
	must(t, err)
	return g.lab.countOver(t, conn), conn.RemoteAddr().(*net.TCPAddr).IP.String()
}

// TestPackages does what docs/install.md and docs/maintenance.md say, on a bare Debian 12 host and two with Debian 13.
func TestPackages(t *testing.T) {
	l := newLab(t)
	defer l.finish()
	n1, n2, n3 := l.addPackagedHost(debian12, repo+"/dist"), l.addPackagedHost(debian13, repo+"/dist"), l.addPackagedHost(debian13, repo+"/dist")
	for _, h := range l.hosts {
		h.waitSSH(t)
	}

	check(t, "one command starts a cluster, and printed commands add two masters", func(t *testing.T) {
		refused(t, "not a valid --name", n1.ssh, "vzcluster-setup init --name 'a b'")
		refused(t, "overlaps a route", n1.ssh, "vzcluster-setup init --gateway 192.0.0.1")
		refused(t, "not a spare address", n1.ssh, "vzcluster-setup init --nat-address 198.51.100.7")
		asNode := lastLine(n1.sh(t, "vzcluster-setup init --nat-address "+natIP))
		refused(t, "admits only a node", n2.ssh, asNode+" --as-master")
		join := n1.sh(t, "vzcluster-setup join-command --as-master")
		refused(t, "token", n2.ssh, join+" --token wrong")
		n2.sh(t, "test ! -e /etc/vzcluster/setup.conf; "+join)
		refused(t, "already a node", n2.ssh, join)
		n3.sh(t, n2.sh(t, "vzcluster-setup join-command --as-master"))
		l.workstation(t)
		for _, h := range l.hosts {
			h.waitAgent(t, 0)
		}
		masters := query[[]cluster.MasterInfo](t, l, "master", "list")
		equal(t, "voters", len(slices.DeleteFunc(masters, func(m cluster.MasterInfo) bool { return !m.Voter })), 3)
	})
	web := &guest{l, "web", natIP}
	var inward, outward *client
	check(t, "a container gets an address, reaches the LAN from the NAT address, and has a port there", func(t *testing.T) {
		n3.sh(t, "vzctl-cluster --timeout=3m template import busybox busybox.tar")
		web.do(t, "create", "--ostemplate=busybox", "--on=n1", "--start")
		equal(t, "the layout in a new cluster", web.record(t).Spec.Layout, cluster.LayoutImage)
		equal(t, "addresses", fmt.Sprint(web.record(t).Spec.Net.Addresses), "[10.213.128.1/16]")
		db := &guest{l, "db", "10.213.1.1"}
		db.do(t, "create", "--ostemplate=busybox", "--on=n2", "--ipadd", db.ip+"/16", "--start")
		web.sh(t, "ping -c 1 -w 60 "+db.ip)
		web.serveCounter(t)
		run(t, l.ctl, "network", "forward", "add", "main", "6379", "web")
		inward = web.connect(t)
		var from string
		outward, from = web.dialOut(t)
		equal(t, "the outward connection's source", from, natIP)
	})
	alive := func(t *testing.T) {
		t.Helper()
		inward.alive(t)
		outward.alive(t)
	}
	check(t, "rolling reboots all three hosts, and both connections survive", func(t *testing.T) {
		// The hosts' scripts stand for 'ssh root@HOST'.
		command := "--exec=" + l.dir + "/$VZ_NODE systemd-run --on-active=5 systemctl reboot"
		rolling := spawn(t, l.path("rolling.log"), l.ctl, "rolling", "--nodes=n1,n2,n3", "--wait-reboot", "--max-downtime=4m", command)
		for i, h := range l.hosts {
			boot := h.node().BootID
			eventually(t, h.name+" is down", func() bool {
				if rolling.exited() {
					t.Fatal(rolling.output())
				}
				return h.qemu.exited()
			})
			alive(t)
			l.hosts[(i+1)%3].sh(t, "vzctl-cluster --timeout=3m list")
			h.powerOn(t, debian13)
			eventually(t, h.name+" has booted", func() bool { n := h.node(); return n.BootID != boot && n.BootID != "" })
		}
		eventually(t, "the job ends", rolling.exited)
		equal(t, "exit code after "+rolling.output(), rolling.ProcessState.ExitCode(), 0)
		alive(t)
	})
	check(t, "the first host's agent and command line find the other masters", func(t *testing.T) {
		n1.sh(t, "systemctl stop vzmaster")
		n1.restartAgent(t)
		n1.sh(t, "vzctl-cluster --timeout=3m list; systemctl start vzmaster")
		run(t, l.ctl, "master", "add", "n1", "--api", n1.ip+":7700", "--raft", n1.ip+":7701")
	})
	own := func(t *testing.T) *host {
		node := web.record(t).Node
		return l.hosts[slices.IndexFunc(l.hosts, func(h *host) bool { return h.name == node })]
	}
	check(t, "a package upgrade restarts the agent but no container", func(t *testing.T) {
		h := own(t)
		starts := h.node().AgentStarts
		h.sh(t, "dpkg -i dist/*.deb") // dpkg treats the same version as an upgrade
		h.waitAgent(t, starts)
		h.sh(t, "vznode check | grep '^ok *criu features .*hold'")
		web.do(t, "migrate", "--to", l.hosts[h.number%3].name)
		alive(t)
	})
	check(t, "purging the package deletes no data and stops no container", func(t *testing.T) {
		own(t).sh(t, "dpkg --purge vzcluster; ls /vz/private/*/bin/count /etc/vzcluster/master/* /var/lib/vzmaster/*; ! systemctl is-active vznode vzmaster")
		alive(t)
	})
}
