package vm

import (
	"testing"
)

// TestKernelUpgrade takes two Debian 12 hosts from Linux 6.1 to 6.12 under a Debian 12 guest.
func TestKernelUpgrade(t *testing.T) {
	skipIfShort(t)
	l, n1, n2 := newCluster(t, debian12)
	defer l.finish()
	var g *guest
	l.seed(func() { g = l.createSystemd(debian12) }, debian12+"-systemd")
	l.boot(debian12)
	g.do(t, "start")
	g.systemRunning(t)
	c := g.connect(t)
	check(t, "the systemd guest moves between hosts with Linux 6.1", func(t *testing.T) {
		g.move(t)
		c.alive(t)
	})
	check(t, "it moves from Linux 6.1 to 6.12, and is refused the way back", func(t *testing.T) {
		starts := n1.node().AgentStarts
		n1.reboot(t, debian13)
		n1.waitAgent(t, starts)
		g.move(t)
		c.alive(t)
		g.systemdWorks(t)
		refused(t, "is older", l.ctl, "migrate", g.ctid, "--to", n2.name)
	})
}
