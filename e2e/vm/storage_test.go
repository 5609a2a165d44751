package vm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestQuotasAndLimits keeps the containers of n1 on ext4 and those of n2 on XFS, both with project quotas.
func TestQuotasAndLimits(t *testing.T) {
	l, n1, n2 := newCluster(t, debian13)
	defer l.finish()
	l.seed(func() {}, "busybox")
	for h, mkfs := range map[*host][]string{n1: {"mkfs.ext4", "-q", "-O", "project,quota"}, n2: {"mkfs.xfs", "-q"}} {
		run(t, "truncate", "--size=1G", h.root+"/private.img")
		run(t, append(mkfs, h.root+"/private.img")...)
		run(t, "sh", "-c", "echo /private.img /vz/private auto loop,prjquota 0 0 >>"+h.root+"/etc/fstab")
	}
	l.boot(debian13)
	dir := l.create(t, "101", "busybox", "--diskspace=16M", "--diskinodes=600", "--start")

	check(t, "project quotas limit a directory on ext4 and on XFS", func(t *testing.T) {
		equal(t, "quotas", n1.node().Info.Features.Quota+" "+n2.node().Info.Features.Quota, "project project")
		equal(t, "verify has a note", l.verifyFinds("quota-not-enforced"), false)
		quotaBites(t, dir, 1)
		dir.move(t)
		quotaBites(t, dir, 2)
		refused(t, "MiB of disk space", l.ctl, "set", dir.ctid, "--diskspace=1M")
		dir.do(t, "set", "--diskspace=32M")
		equal(t, "df", dir.diskKiB(t), 32<<10)
	})
	check(t, "a directory with a quota is converted and back", func(t *testing.T) {
		dir.do(t, "stop", "--fast")
		dir.do(t, "set", "--layout=image")
		dir.do(t, "set", "--layout=dir")
		dir.do(t, "start")
		equal(t, "df", dir.diskKiB(t), 32<<10)
		dir.do(t, "stop", "--fast")
	})

	g := l.create(t, "102", "busybox", "--layout=image", "--diskspace=128M", "--diskinodes=1024", "--ram=48M", "--iolimit=512K", "--ioprio=7", "--cpumask=0", "--start")
	check(t, "an image grows online, and keeps its inode numbers in a move", func(t *testing.T) {
		g.do(t, "set", "--diskspace=384M")
		equal(t, "df shows more than 350M", g.diskKiB(t) > 350<<10, true)
		equal(t, "inodes", g.sh(t, "stat -f -c %c /"), "3072")
		equal(t, "recorded inodes", g.record(t).Spec.DiskInodes, 3072)
		g.sh(t, "cd /tmp; mkdir $(seq 1200)")
		const list = "ls -iR /bin /etc /tmp | md5sum"
		before := g.sh(t, list)
		v2Limits(t, g, 1)
		g.move(t)
		equal(t, "inode numbers", g.sh(t, list), before)
	})
	check(t, "cgroup v2 limits bite and count after the move", func(t *testing.T) { v2Limits(t, g, 2) })
	check(t, "ioprio is a weight for BFQ", func(t *testing.T) {
		equal(t, "unenforced without BFQ", g.counters(t).IOPrioUnenforced, true)
		n2.sh(t, "modprobe bfq; echo bfq >/sys/block/$(basename $(findmnt -no SOURCE /vz/private))/queue/scheduler")
		g.do(t, "set", "--ioprio=0", "--iolimit=unlimited")
		eventually(t, "it is applied", func() bool { c := g.counters(t); return !c.IOPrioUnenforced && c.IOBytes.Limit == 0 })
		equal(t, "weight", g.cgroupFile(t, "io.bfq.weight"), "default 10")
		equal(t, "io.max", g.cgroupFile(t, "io.max"), "")
	})
	check(t, "swap is limited and counted", func(t *testing.T) {
		n2.sh(t, "dd if=/dev/zero of=/swap bs=1M count=64 status=none; chmod 600 /swap; mkswap -q /swap; swapon /swap")
		g.do(t, "set", "--swap=16M")
		eventually(t, "it is applied", func() bool { return g.counters(t).Swap.Limit == 16<<20 })
		equal(t, "memory.swap.max", g.cgroupFile(t, "memory.swap.max"), fmt.Sprint(16<<20))
		// Not zeros: reclaim splits a huge page, and since Linux 6.12 frees its pages of zeros instead of swapping them.
		equal(t, "a hog that fits with swap", g.sh(t, "dd if=/dev/urandom of=/dev/null bs=50M count=1 2>/dev/null; echo $?"), "0")
		equal(t, "a larger one", g.sh(t, "dd if=/dev/urandom of=/dev/null bs=80M count=1 || echo $?"), "137")
		eventually(t, "it is counted", func() bool { return g.counters(t).Swap.Failures > 0 })
	})
}

func (g *guest) counters(t *testing.T) (c cluster.Counters) {
	t.Helper()
	eventually(t, "counters are reported", func() bool {
		p := g.record(t).Usage.Counters
		if p != nil {
			c = *p
		}
		return c.DiskSpace.Held > 0
	})
	return c
}

func (g *guest) diskKiB(t *testing.T) (n int) {
	t.Helper()
	_, err := fmt.Sscan(g.sh(t, `df -Pk / | awk 'NR == 2 {print $2}'`), &n)
	must(t, err)
	return n
}

// quotaBites fills the disk for the nth time.
func quotaBites(t *testing.T, g *guest, nth uint64) {
	equal(t, "df", g.diskKiB(t), 16<<10)
	fill := func(script string, counter func(cluster.Counters) cluster.Counter) {
		out := g.sh(t, "mkdir /fill; cd /fill; ("+script+") 2>&1 || true")
		equal(t, "refused: "+out, strings.Contains(out, "quota exceeded") || strings.Contains(out, "No space left"), true)
		eventually(t, "it is counted", func() bool { return counter(g.counters(t)).Failures >= nth })
		g.sh(t, "rm -r /fill")
		eventually(t, "there is room again", func() bool { c := counter(g.counters(t)); return c.Held < c.Limit*9/10 })
	}
	fill("dd if=/dev/zero of=big bs=64k count=300", func(c cluster.Counters) cluster.Counter { return c.DiskSpace })
	fill("for i in $(seq 600); do : >$i; done", func(c cluster.Counters) cluster.Counter { return c.DiskInodes })
}

// v2Limits meets the limits for the nth time.
func v2Limits(t *testing.T, g *guest, nth uint64) {
	equal(t, "cpuset and weight", g.cgroupFile(t, "{cpuset.cpus,io.weight}"), "0\ndefault 800")
	equal(t, "lxcfs", g.sh(t, "awk '/^MemTotal/ {print $2}' /proc/meminfo"), "49152")
	// The file is overwritten in place. After a move, the kernel charges it to the container once nine flushes were the container's, and it
	// ignores those under an eighth of the average size (wbc_detach_inode).
	if nth > 1 {
		g.sh(t, "for i in $(seq 11); do dd if=/dev/urandom of=/written bs=64k count=16 conv=notrunc,fsync; done")
	}
	before, start := g.counters(t), time.Now()
	g.sh(t, "dd if=/dev/urandom of=/written bs=64k count=96 conv=notrunc,fsync")
	equal(t, "6 MiB at 512 KiB/s take their time", time.Since(start) > 9*time.Second, true)
	equal(t, "exit status of a memory hog", g.sh(t, "dd if=/dev/zero of=/dev/null bs=80M count=1 || echo $?"), "137")
	eventually(t, "both are counted", func() bool {
		c := g.counters(t)
		return c.OOMKills == nth && c.Memory.Failures > before.Memory.Failures && c.WriteBytes >= nth*6<<20 && c.IOBytes.Failures > before.IOBytes.Failures
	})
}
