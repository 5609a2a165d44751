package vm

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestKernelUpgrade takes two Debian 12 hosts from Linux 6.1 to 6.12 under a Debian 12 guest.
func TestKernelUpgrade(t *testing.T) {
	l, _, n2 := newCluster(t, debian12)
	defer l.finish()
	var g *guest
	l.seed(func() { g = l.createSystemd(debian12) }, debian12+"-systemd")
	l.boot(debian12)
	g.do(t, "start")
	g.systemRunning(t)
	check(t, "a check sees the pipes on Linux 6.1", g.pipesAreSeen)
	c := g.connect(t)
	check(t, "a rolling upgrade from Linux 6.1 to 6.12 keeps the systemd guest's connection", func(t *testing.T) {
		// The command asks this test for the reboot, because only QEMU can change the kernel.
		command := "--exec=touch " + l.dir + "/$VZ_NODE.ready"
		rolling := spawn(t, l.path("rolling.log"), l.ctl, "rolling", "--nodes=n1,n2", "--wait-reboot", "--min-healthy=1s", "--max-downtime=4m", command)
		for _, h := range l.hosts {
			eventually(t, h.name+" is drained", func() bool {
				if rolling.exited() {
					t.Fatal(rolling.output())
				}
				_, err := os.Stat(l.path(h.name + ".ready"))
				return err == nil
			})
			c.alive(t)
			equal(t, "old kernel", h.sh(t, "uname -r | cut -d. -f1,2"), "6.1")
			if h == n2 {
				equal(t, "the guest's kernel", g.sh(t, "uname -r | cut -d. -f1,2"), "6.12")
			}
			h.reboot(t, debian13)
		}
		eventually(t, "the upgrade ends", rolling.exited)
		equal(t, "exit code after "+rolling.output(), rolling.ProcessState.ExitCode(), 0)
		c.alive(t)
	})
	check(t, "the systemd guest works after its move from Linux 6.1 to 6.12", g.systemdWorks)
	check(t, "a check sees the pipes on Linux 6.12", g.pipesAreSeen)
}

// pipesAreSeen gives three users 30 pipes of 1 MiB each. Only the kernel's own structures tell a check of that.
func (g *guest) pipesAreSeen(t *testing.T) {
	g.sh(t, `for user in 1001 1002 1003; do
	setpriv --reuid $user perl -e 'for (0..29) { pipe($r[$_], $w[$_]); fcntl($w[$_], 1031, 1<<20) or die } fork and exit; $0 = "pipes"; close STDOUT; close STDERR; sleep' </dev/null
done`)
	out, _ := exec.Command(g.lab.ctl, "check", g.ctid).CombinedOutput()
	g.sh(t, "kill -9 $(grep -lx pipes /proc/[0-9]*/comm | cut -d/ -f3)")
	if !strings.Contains(string(out), "fs.pipe-user-pages-soft") {
		t.Errorf("check: %s", out)
	}
}
