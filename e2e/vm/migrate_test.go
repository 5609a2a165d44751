package vm

import (
	"strings"
	"testing"
)

func liveMode(mode string) func(*testing.T, *guest) {
	return func(t *testing.T, g *guest) { equal(t, "effective mode", g.move(t, "--mode", mode).Stats.Way, mode) }
}

// checkMemory has vzmemcheck check every page.
func (g *guest) checkMemory(t *testing.T) {
	t.Helper()
	g.sh(t, "until [ -s /dev/shm/check ]; do sleep 1; done; vzmemcheck ask /dev/shm/check "+stepLimit.String())
}

func postCopy(t *testing.T, g *guest) {
	g.background(t, "exec vzmemcheck run /dev/shm/check 16")
	g.checkMemory(t)
	liveMode("postcopy")(t, g)
	g.checkMemory(t)
	g.sh(t, "killall -9 vzmemcheck; rm /dev/shm/check")
}

// largeSegment has a segment of 16 MiB, which the target's agent fills. Two other kinds of shared memory are as large.
func largeSegment(t *testing.T, g *guest) {
	g.do(t, "set", "--ram=512M") // the CPU limit stays: at full speed it writes faster than the emulated link carries
	eventually(t, "the limit is applied", func() bool { return g.cgroupFile(t, "memory.max") == "536870912" })
	g.background(t, "exec vzmemcheck run /dev/shm/check 128 sysv")
	g.checkMemory(t)
	for range 2 {
		g.move(t)
		if charged := g.cgroupCount(t, "memory.stat", "shmem"); charged < 40<<20 {
			t.Errorf("the container is charged for %d bytes of shared memory", charged)
		}
		g.checkMemory(t)
	}
	g.sh(t, "killall -9 vzmemcheck; rm /dev/shm/check")
}

// abortUnderFreeze fails the restore, and then the first attempt to thaw.
func abortUnderFreeze(t *testing.T, g *guest) {
	l, quota := g.lab, g.cgroupFile(t, "cpu.max")
	from, to := g.hosts(t)
	to.arm(t, "target.restore.before", "fail")
	from.arm(t, "source.thaw.before", "fail")
	retry := from.arm(t, "host.thaw.before", "hold")
	migrate := spawn(t, l.path("abort.log"), l.ctl, "migrate", g.ctid, "--to", to.name, "--standby=false") // twins have a thaw of their own
	eventually(t, "migrate shows the failed cleanup", func() bool {
		if migrate.exited() {
			t.Fatal(migrate.output())
		}
		return strings.Contains(migrate.output(), "cleanup failed") && from.succeeds("test -e "+retry)
	})
	equal(t, "verify shows it", l.verifyFinds("cleanup-failed"), true)
	equal(t, "frozen", g.cgroupCount(t, "cgroup.events", "frozen"), 1)
	from.sh(t, "rm "+retry)
	eventually(t, "the abort ends", migrate.exited)
	equal(t, "exit code", migrate.ProcessState.ExitCode(), 4)
	equal(t, "node", g.record(t).Node, from.name)
	equal(t, "cpu.max", g.cgroupFile(t, "cpu.max"), quota)
	to.sh(t, "test ! -e "+g.cgroup())
}

// throttling must be the cluster's first migration. Later the masters know how long a freeze takes under emulation, and find throttling pointless.
func throttling(t *testing.T, g *guest) {
	quota := g.cgroupFile(t, "cpu.max")
	from, to := g.hosts(t)
	g.background(t, "until [ -e /dev/shm/stop ]; do dd if=/dev/urandom of=/dev/shm/data bs=1M count=1 conv=notrunc; done; rm /dev/shm/*")
	freeze := from.arm(t, "source.freeze.before", "hold")
	migrate := spawn(t, g.lab.path("throttle.log"), g.lab.ctl, "migrate", g.ctid, "--to", to.name, "--throttle", "--bwlimit=500K")
	eventually(t, "the quota is lowered", func() bool {
		over := migrate.exited() || from.succeeds("test -e "+freeze)
		lowered := g.cgroupFile(t, "cpu.max") != quota
		if over && !lowered {
			t.Fatalf("it was not throttled:\n%s", migrate.output())
		}
		return lowered
	})
	from.sh(t, "rm -f "+failpoints+"/*")
	eventually(t, "the migration ends", migrate.exited)
	equal(t, "exit code after "+migrate.output(), migrate.ProcessState.ExitCode(), 0)
	equal(t, "cpu.max", g.cgroupFile(t, "cpu.max"), quota)
	g.sh(t, "touch /dev/shm/stop; while [ -e /dev/shm/stop ]; do sleep 1; done")
}

func spanningTree(t *testing.T, g *guest) {
	_, to := g.hosts(t)
	to.sh(t, "ip link set vzbr0 type bridge stp_state 1")
	refused(t, "stp_state 0", to.ssh, "vznode check")
	refused(t, "prepare "+g.ctid+": bridge vzbr0", g.lab.ctl, "migrate", g.ctid, "--to", to.name)
	to.sh(t, "ip link set vzbr0 type bridge stp_state 0")
}

func offlineModes(t *testing.T, g *guest) {
	g.sh(t, "rm -f /shutdowns")
	equal(t, "effective mode", g.move(t, "--mode=restart").Stats.Way, "restart")
	g.connect(t).Close()
	g.do(t, "stop")
	equal(t, "effective mode", g.move(t).Stats.Way, "cold")
	g.do(t, "start")
	equal(t, "shutdowns", g.sh(t, "cat /shutdowns"), "clean\nclean")
}
