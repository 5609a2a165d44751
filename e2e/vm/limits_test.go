package vm

import (
	"strings"
	"testing"
)

func limitsBite(t *testing.T, g *guest) {
	equal(t, "limits", g.cgroupFile(t, "{cpu.max,memory.max,pids.max}"), "25000 100000\n100663296\n40")
	throttled := g.cgroupCount(t, "cpu.stat", "nr_throttled")
	equal(t, "exit status of a memory hog", g.sh(t, "dd if=/dev/zero of=/dev/null bs=128M count=1 || echo $?"), "137")
	equal(t, "killed by the limit", g.cgroupCount(t, "memory.events", "oom_kill") > 0, true)
	refused(t, "can't fork", g.lab.ctl, "exec", g.ctid, "--", "sh", "-c", `trap 'kill $all; wait' EXIT; for i in $(seq 50); do sleep 600 & all="$all $!"; done`)
	eventually(t, "the CPU quota throttles", func() bool {
		g.sh(t, "while [ $((i += 1)) -lt 2000 ]; do :; done")
		return g.cgroupCount(t, "cpu.stat", "nr_throttled") > throttled
	})
}

func accounting(t *testing.T, g *guest) {
	const size = 8 << 20
	g.sh(t, "dd if=/dev/zero of=/data bs=1M count=8 conv=fsync")
	cpu := uint64(g.cgroupCount(t, "cpu.stat", "usage_usec")) * 1000
	eventually(t, "the usage is reported", func() bool {
		u := g.record(t).Usage
		return u.CPUNanos >= cpu && u.MemoryBytes >= size && u.WriteBytes >= size && u.Pids == 3 && u.NetRxBytes > 0 && u.NetTxBytes > 0
	})
	g.sh(t, "rm /data")
}

func shrinkMemory(t *testing.T, g *guest) {
	kills := g.cgroupCount(t, "memory.events", "oom_kill")
	g.sh(t, "dd if=/dev/zero of=/dev/shm/pinned bs=1M count=24; dd if=/dev/zero of=/cached bs=1M count=32 conv=fsync")
	resize := func(bytes string) {
		g.do(t, "set", "--swap=0", "--ram", bytes)
		eventually(t, "the limit is applied", func() bool { return g.cgroupFile(t, "memory.max") == bytes })
	}
	resize("50331648")
	eventually(t, "the usage is reported", func() bool { return g.record(t).Usage.AnonBytes > 20<<20 })
	refused(t, "cannot be reclaimed", g.lab.ctl, "set", g.ctid, "--ram=20M")
	equal(t, "recorded limit", g.record(t).Spec.Resources.MemoryBytes, 48<<20)

	refused(t, "cannot be reclaimed", g.lab.ctl, "set", g.ctid, "--ram=20M", "--swap=64M") // only the node knows that it has no swap
	eventually(t, "the node refuses", func() bool { return strings.Contains(g.record(t).Reason, "cannot be reclaimed") })
	equal(t, "memory.max", g.cgroupFile(t, "memory.max"), "50331648")
	equal(t, "OOM kills", g.cgroupCount(t, "memory.events", "oom_kill"), kills)
	resize("100663296")
	g.sh(t, "rm /dev/shm/pinned /cached")
}
