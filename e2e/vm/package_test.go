package vm

import (
	"strings"
	"testing"
)

// TestPackages does what docs/install.md says, on a bare Debian 12 and a bare Debian 13 host. The master and the CLI run on the first.
func TestPackages(t *testing.T) {
	skipIfShort(t)
	l := newLab(t)
	n1, n2 := l.addHost(debian12), l.addHost(debian13)
	defer l.finish()
	l.ctl = l.script("vzctl-cluster", `bash -c 'exec "$0" vzctl-cluster --timeout=3m "${@@Q}"' `+n1.ssh)
	n1.install(cacheDir+"/templates/busybox.tar", "/root/busybox.tar")
	n1.put("/etc/systemd/system/vzmaster.service.d/lab.conf",
		"[Service]\nExecStart=\nExecStart=vzmaster $VZMASTER_OPTS --report-period=4s --lease=3m --disk-limit=5m --prepare-timeout=4m --switch-timeout=4m\n")
	for _, h := range l.hosts {
		run(t, "cp", "-r", repo+"/dist", h.root+"/root")
		run(t, "chroot", h.root, "sh", "-c", "dpkg -i /root/dist/*.deb")
		h.powerOn(t, debian13)
	}
	n1.waitSSH(t)
	n2.waitSSH(t)

	check(t, "one command starts a cluster, and the command it prints joins a host", func(t *testing.T) {
		refused(t, "not a valid --name", n1.ssh, "vzcluster-setup init --name 'a b'")
		refused(t, "overlaps a route", n1.ssh, "vzcluster-setup init --gateway 192.0.0.1")
		out := n1.sh(t, "vzcluster-setup init")
		join := out[strings.LastIndex(out, "\n")+1:]
		refused(t, "token", n2.ssh, join+" --token wrong")
		n2.sh(t, "test ! -e /etc/vzcluster/setup.conf; "+join)
		n1.waitAgent(t, 0)
		n2.waitAgent(t, 0)
		refused(t, "already a node", n2.ssh, join)
	})
	g := &guest{l, "101", "10.213.1.1"}
	var c *client
	check(t, "a container on the default network reaches the LAN and migrates live", func(t *testing.T) {
		run(t, l.ctl, "template", "import", "busybox", "busybox.tar")
		g.do(t, "create", "--ostemplate=busybox", "--on=n1", "--ipadd", g.ip+"/16", "--start")
		g.sh(t, "ping -c 1 -W 60 "+outsideIP+"; echo '"+countScript+"' >/bin/count; chmod +x /bin/count") // no route back yet, so this needs NAT
		g.background(t, countServer)
		run(t, "ip", "route", "add", g.ip, "via", n1.ip)
		c = g.connect(t)
		g.move(t)
		c.alive(t)
	})
	check(t, "a package upgrade restarts the agent but no container", func(t *testing.T) {
		starts := n2.node().AgentStarts
		n2.sh(t, "dpkg -i dist/*.deb") // dpkg treats the same version as an upgrade
		n2.waitAgent(t, starts)
		n2.sh(t, "vznode check | grep '^ok *criu preload'")
		g.move(t)
		c.alive(t)
	})
	check(t, "purging the package deletes no data and stops no container", func(t *testing.T) {
		n1.sh(t, "dpkg --purge vzcluster; ls /vz/private/101/bin/count /etc/vzcluster/master/* /var/lib/vzmaster/*; ! systemctl is-active vznode vzmaster")
		c.alive(t)
	})
}
