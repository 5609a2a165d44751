package vm

import (
	"fmt"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// createSystemd seeds a stock Debian container with Redis, which accepts the lab's ssh key.
func (l *lab) createSystemd(release string) *guest {
	g := l.create(l.t, "110", release+"-systemd", "--ram=256M")
	key, err := os.ReadFile(l.path("key.pub"))
	must(l.t, err)
	g.put("/root/.ssh/authorized_keys", string(key))
	return g
}

func (g *guest) systemRunning(t *testing.T) {
	t.Helper()
	g.sh(t, "until [ -S /run/dbus/system_bus_socket ]; do sleep 1; done; systemctl is-system-running --wait || { systemctl --failed; false; }")
}

// systemdWorks uses what depends on the guest's cgroups, sockets and timers.
func (g *guest) systemdWorks(t *testing.T) {
	t.Helper()
	unit := fmt.Sprint("tick-", g.record(t).Epoch)
	g.sh(t, "systemctl restart cron; systemd-run --unit "+unit+" --on-active=1 --timer-property=AccuracySec=1ms echo fired-"+unit+
		"; until journalctl -o cat -t echo | grep -qx fired-"+unit+"; do sleep 1; done")
	equal(t, "a new ssh login", run(t, append(g.lab.sshCommand(), "root@"+g.ip, "hostname")...), "ct"+g.ctid)
	g.systemRunning(t)
}

func serviceLimits(t *testing.T, g *guest) {
	t.Helper()
	equal(t, "limits of Redis", g.cgroupFile(t, "system.slice/redis-server.service/{memory.max,pids.max}"), "134217728\n77")
}

// TestSystemdGuest moves a Debian 13 guest between Debian 13 hosts.
func TestSystemdGuest(t *testing.T) {
	l, n1, _ := newCluster(t, debian13)
	defer l.finish()
	var g *guest
	l.seed(func() { g = l.createSystemd(debian13) }, debian13+"-systemd")
	l.boot(debian13)
	check(t, "a stock systemd guest boots to running", func(t *testing.T) {
		g.do(t, "start")
		g.systemRunning(t) // an exec that lasts for the whole boot
		g.sh(t, "systemctl set-property --runtime redis-server MemoryMax=128M TasksMax=77")
		serviceLimits(t, g)
	})
	const bootID = "cat /proc/sys/kernel/random/boot_id"
	c, boot := g.connect(t), g.sh(t, bootID)
	for _, where := range []string{"to another host", "back"} {
		check(t, "the systemd guest moves "+where+" with its connection, and works", func(t *testing.T) {
			equal(t, "health", g.move(t).Health, cluster.MoveHealth{State: cluster.HealthPassed})
			g.sh(t, "test ! -e /sys/fs/cgroup/vzcluster-health")
			c.alive(t)
			serviceLimits(t, g)
			g.systemdWorks(t)
			equal(t, "boot_id", g.sh(t, bootID), boot)
		})
	}
	check(t, "the limits of the guest and of its services bite after the move", func(t *testing.T) {
		equal(t, "oom_score_adj", g.sh(t, "cat /proc/1/oom_score_adj"), "0")
		g.sh(t, "! systemd-run --wait --collect -p MemoryMax=16M dd if=/dev/zero of=/dev/null bs=32M count=1")
		equal(t, "OOM kills", g.cgroupCount(t, "memory.events", "oom_kill"), 1)
		g.sh(t, "! systemd-run --wait --collect dd if=/dev/zero of=/dev/null bs=300M count=1")
		equal(t, "OOM kills", g.cgroupCount(t, "memory.events", "oom_kill"), 2)
		c.alive(t)
	})
	check(t, "an abort under freeze thaws the systemd guest", func(t *testing.T) {
		abortUnderFreeze(t, g)
		c.alive(t)
		g.systemRunning(t)
	})
	check(t, "a host reboot shuts the systemd guest down cleanly and starts it again", func(t *testing.T) {
		n1.reboot(t, debian13)
		g.connect(t)
		g.systemRunning(t)
		g.sh(t, "grep 'ready to exit' /var/log/redis/redis-server.log")
	})
}
