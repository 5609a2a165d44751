package vm

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestTwins has stand-by restores with Linux 6.1 on one host, and then with 6.12 on both.
func TestTwins(t *testing.T) {
	l, n1, _ := newCluster(t, debian12)
	defer l.finish()
	var small, systemd *guest
	l.seed(func() { small, systemd = l.createCounter("101", "--ram=96M"), l.createSystemd(debian12) }, "busybox", debian12+"-systemd")
	l.boot(debian12, debian13)
	small.do(t, "start")
	for range 5 {
		small.background(t, "exec sleep 100000")
	}
	c := small.connect(t)
	check(t, "a move from Linux 6.1 dumps all processes under the freeze, and says why", func(t *testing.T) {
		small.move(t, "--standby", "--audit")
		n1.sh(t, "journalctl -o cat -u vznode | grep -q 'sleeping processes are left to the freeze'")
		c.alive(t)
	})
	n1.shutDown(t)
	starts := n1.node().AgentStarts
	n1.powerOn(t, debian13)
	n1.waitAgent(t, starts)

	twinned := func(t *testing.T, s cluster.MigrationStats) {
		t.Helper()
		if t.Logf("%d twins, frozen for %v", s.Twins, s.Frozen); s.Twins == 0 {
			t.Errorf("no twins: %s", s.NoTwins)
		}
	}
	check(t, "on Linux 6.12 sleepers are skipped, and their twins go on", func(t *testing.T) {
		from, _ := small.hosts(t)
		twinned(t, small.move(t, "--standby", "--audit").Stats)
		c.alive(t)
		equal(t, "sleepers", small.sh(t, "pidof sleep | wc -w"), "5")
		if log := from.sh(t, "journalctl -o cat -u vznode | grep 'skipped under the freeze' | tail -n 1"); log == "" || strings.Contains(log, "processes=0") {
			t.Errorf("no sleeper was skipped: %q", log)
		}
	})

	for _, h := range l.hosts { // else no exec shows in a dump
		h.sh(t, "echo 2 >/proc/sys/kernel/randomize_va_space")
	}
	systemd.do(t, "start")
	systemd.systemRunning(t)
	c = systemd.connect(t)
	check(t, "twins follow a service that starts after the early dump into its cgroup, with its limits", func(t *testing.T) {
		const late = "until [ -e /gate ]; do sleep 1; done; systemd-run -u late -p MemoryMax=64M -p TasksMax=7 sleep infinity; : >/started"
		systemd.background(t, late)
		from, to := systemd.hosts(t)
		held, root := from.arm(t, "host.twins-resume.after", "hold"), "/vz/private/"+systemd.ctid
		migrate := spawn(t, l.path("twins.log"), l.ctl, "migrate", systemd.ctid, "--to", to.name, "--standby", "--audit")
		eventually(t, "the early dump is over", func() bool {
			if migrate.exited() {
				t.Fatal(migrate.output())
			}
			return from.succeeds("test -e " + held)
		})
		from.sh(t, "touch "+root+"/gate; until [ -e "+root+"/started ]; do sleep 1; done; rm "+held)
		eventually(t, "the migration ends", migrate.exited)
		equal(t, "exit code after "+migrate.output(), migrate.ProcessState.ExitCode(), 0)
		twinned(t, query[[]cluster.Migration](t, l, "history", systemd.ctid)[0].Stats)
		equal(t, "misfits", from.sh(t, "journalctl -o cat -u vznode | grep 'twins do not fit' | grep ctid="+systemd.ctid+" || true"), "")
		equal(t, "limits and processes", systemd.cgroupFile(t, "system.slice/late.service/{memory.max,pids.max,pids.current}"), "67108864\n7\n1")
		c.alive(t)
		systemd.systemdWorks(t)
	})
}
