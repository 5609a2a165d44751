package vm

import (
	"os"
	"strings"
	"testing"
)

// TestKernelUpgrade takes two Debian 12 hosts from Linux 6.1 to 6.12 under a Debian 12 guest.
func TestKernelUpgrade(t *testing.T) {
	l, n1, n2 := newCluster(t, debian12)
	defer l.finish()
	// A guest's check would show the same, but with a blocker it can outlast its limit under emulation.
	run(t, "go", "test", "-C", repo, "-c", "-o", n1.root+"/root/kernel.test", "./internal/kernel")
	passes := func(tests ...string) func(*testing.T) { // others may skip
		return func(t *testing.T) {
			out := n1.sh(t, "/root/kernel.test -test.v")
			for _, name := range tests {
				if !strings.Contains(out, "--- PASS: "+name+" ") {
					t.Errorf("%s has not passed:\n%s", name, out)
				}
			}
		}
	}
	var g *guest
	l.seed(func() { g = l.createSystemd(debian12) }, debian12+"-systemd")
	l.boot(debian12)
	g.do(t, "start")
	g.systemRunning(t)
	check(t, "BPF reads pipes, seccomp filters and sysctls of Linux 6.1", passes("TestPipe", "TestSysctls"))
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
	check(t, "BPF reads pipes, seccomp filters, sysctls and sleepers of Linux 6.12", passes("TestPipe", "TestSysctls", "TestTripwires", "TestSettings"))
}
