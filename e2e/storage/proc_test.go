package storage

import (
	"runtime"
	"strings"
	"testing"
)

func TestProcShowsTheShare(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Skip("needs two CPUs")
	}
	g := newGuest(t, "--ram=96M", "--cpus=1")
	share := func() string {
		r := g.cli("exec", g.ctid, "--", "sh", "-c", `/tools/free -m | awk '/^Mem/ {print $2}'; grep -c ^processor /proc/cpuinfo; grep -c '^cpu[0-9]' /proc/stat`)
		return strings.Join(strings.Fields(r.Stdout), " ")
	}
	g.equal("MiB, CPUs and CPUs", share(), "96 1 1")

	// top keeps the files open.
	g.spawn("exec /tools/top -b -d 0.2 >>/top.out 2>&1")
	top := func(want string) {
		t.Helper()
		g.sh(": >/top.out")
		g.eventually("top shows "+want, func() bool { return strings.Contains(g.sh("cat /top.out"), " "+want+" total") })
	}
	top("96.0")
	g.abort()
	g.migrate()
	g.equal("after a move", share(), "96 1 1")
	top("96.0")
	g.do("set", "--ram=128M", "--cpus=2")
	g.eventually("a new share shows", func() bool { return share() == "128 2 2" })
	g.migrate("--mode=stopcopy")
	top("128.0")

	g.do("suspend")
	g.do("resume")
	top("128.0")

	g.sh("kill $(pidof top)")
	g.onHost(g.node, "kill -9 $(cat /run/vzcluster/lxcfs/pid)")
	g.eventually("lxcfs is started again", func() bool { return share() == "128 2 2" })
	g.migrate()
	g.equal("after another move", share(), "128 2 2")
}

// A chroot gets its /proc by a recursive bind, with the mounts of lxcfs in it.
func TestBoundProcMigrates(t *testing.T) {
	g := newGuest(t, "--ram=96M")
	g.sh("mkdir -p /jail/proc; mount -o rbind /proc /jail/proc")
	g.spawn("exec tail -f /etc/hostname </jail/proc/meminfo")
	g.migrate()
	g.migrate()
	g.contains(g.sh("head -1 /proc/meminfo"), "MemTotal: 98304 kB")
	g.contains(g.sh("head -1 /jail/proc/meminfo"), "MemTotal: 98304 kB")
}
