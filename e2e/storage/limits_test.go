package storage

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// counts runs load until a counter has counted more failures.
func (g *guest) counts(resource string, load func()) {
	g.Helper()
	failures := func() uint64 {
		all := g.counters()
		for _, r := range all.Resources() {
			if r.Name == resource {
				return r.Failures
			}
		}
		panic(resource)
	}
	before := failures()
	load()
	next := time.Now().Add(3 * time.Second)
	g.eventually(resource+" counts a failure", func() bool {
		if time.Now().After(next) {
			load()
			next = time.Now().Add(3 * time.Second)
		}
		return failures() > before
	})
}

// set changes a limit, and waits until the node has applied it.
func (g *guest) set(applied func(cluster.Counters) bool, args ...string) {
	g.Helper()
	g.do("set", args...)
	g.eventually(fmt.Sprint(args, " is applied"), func() bool { return applied(g.counters()) })
}

// carried migrates, and checks that no peak, fail count or total has fallen.
func (g *guest) carried(args ...string) {
	g.Helper()
	before := g.counters()
	g.migrate(args...)
	after := g.counters()
	for i, r := range after.Resources() {
		if was := before.Resources()[i]; r.Peak < was.Peak || r.Failures < was.Failures || r.Limit != was.Limit {
			g.Fatalf("%s: %+v after the move, %+v before", r.Name, *r.Counter, *was.Counter)
		}
	}
	for i, total := range after.Totals() {
		if was := before.Totals()[i]; *total < *was {
			g.Fatalf("total %d: %d after the move, %d before", i, *total, *was)
		}
	}
}

const hog = "dd if=/dev/zero of=/dev/null bs=80M count=1 2>/dev/null && echo fits || echo killed"

func TestMemoryProcessAndCPULimits(t *testing.T) {
	g := newGuest(t, "--ram=48M", "--numproc=30", "--cpus=0.5")
	forkBomb := func() string {
		// The shell has to do without new processes until the sleepers are gone, also those that have not got as far as sleep.
		return g.sh(`(for i in $(seq 40); do sleep 600 & echo $! >&3; done) 3>/sleepers >/dev/null 2>&1 && echo all || echo refused
			while read -r pid; do kill -9 $pid; done </sleepers
			while read -r pid; do while [ -e /proc/$pid ]; do :; done; done </sleepers`)
	}
	kills := uint64(0)
	bites := func() {
		t.Helper()
		g.counts("ram", func() { kills++; g.equal("a hog", g.sh(hog), "killed") })
		g.eventually("OOM kills are counted", func() bool { return g.counters().OOMKills >= kills })
		g.counts("numproc", func() { g.equal("forks", forkBomb(), "refused") })
		g.counts("cpus", func() { g.sh("timeout 1 sh -c 'while :; do :; done' || true") })
	}
	bites()
	g.carried()
	bites()
	g.do("restart", "--fast")
	g.carried("--mode=restart")
	all := g.counters()
	g.equal("OOM kills", all.OOMKills, kills)
	g.equal("the peak of processes", all.NumProc.Peak >= 30, true)
	g.equal("the peak of memory", all.Memory.Peak > 40<<20, true)
	events := g.cli("events").Stdout
	g.contains(events, "container/"+g.ctid+" oom-kill on n1")
	g.contains(events, "container/"+g.ctid+" oom-kill on n2")
	metrics := g.scrape()
	g.contains(metrics, fmt.Sprintf(`vzcluster_container_oom_kills_total{ctid="%s",name=""} %d `, g.ctid, kills))
	g.contains(metrics, fmt.Sprintf(`vzcluster_container_resource_failures_total{ctid="%s",name="",resource="numproc"} %d `, g.ctid, all.NumProc.Failures))
	g.contains(metrics, fmt.Sprintf(`vzcluster_container_resource_limit{ctid="%s",name="",resource="cpus"} 0.5 `, g.ctid))

	g.set(func(c cluster.Counters) bool { return c.Memory.Limit+c.CPU.Limit+c.NumProc.Limit == 0 }, "--ram=unlimited", "--cpus=unlimited", "--numproc=unlimited")
	g.spawn("dd if=/dev/zero bs=80M count=1 | tail -f /etc/hostname")
	g.eventually("it holds more than it is promised", func() bool { return g.counters().Memory.Held > 80<<20 })
	g.migrate()
	g.equal("a hog without a limit", g.sh(hog), "fits")
	g.equal("forks without a limit", forkBomb(), "all")
	g.do("restart", "--fast")
	g.set(func(c cluster.Counters) bool { return c.Memory.Limit == 40<<20 }, "--ram=40M")
	g.equal("a hog with a new limit", g.sh(hog), "killed")
}

func (g *guest) scrape() string {
	g.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Lab.DialFrom(ctx, "m1", addr)
	}}}
	r, err := client.Get("http://" + metricsAddr + "/metrics")
	g.check(err)
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	g.check(err)
	return string(b)
}

func TestDiskLimits(t *testing.T) {
	g := newGuest(t, "--layout=image", "--diskspace=48M", "--diskinodes=1024")
	fill := func(script string) func() {
		return func() {
			g.contains(g.sh("mkdir -p /fill; cd /fill; ("+script+") 2>&1 || true"), "No space left on device")
		}
	}
	empty := func() {
		t.Helper()
		g.sh("rm -rf /fill; sync /")
		g.eventually("there is room again", func() bool {
			c := g.counters()
			return c.DiskSpace.Held < c.DiskSpace.Limit*9/10 && c.DiskInodes.Held < c.DiskInodes.Limit
		})
	}
	for range 2 {
		g.counts("diskinodes", fill("for i in $(seq 1024); do : >>$i; done"))
		empty()
		g.counts("diskspace", fill("dd if=/dev/urandom of=big bs=64k count=768"))
		sum := g.sh("md5sum /fill/big")
		g.carried() // while it is full
		g.equal("the file", g.sh("md5sum /fill/big"), sum)
		empty()
	}
}

func TestIOLimits(t *testing.T) {
	g := newGuest(t, "--layout=image", "--iolimit=1M")
	g.sh("dd if=/dev/urandom of=/file bs=1M count=3 2>/dev/null; sync /file")
	// A limit is a least duration, which no load on the machine can undercut.
	slow := func(dd string) func() {
		return func() {
			t.Helper()
			start := time.Now()
			if g.sh("dd " + dd); time.Since(start) < 2*time.Second {
				t.Fatalf("dd %s took only %s", dd, time.Since(start))
			}
		}
	}
	const write, read = "if=/dev/urandom of=/file oflag=direct conv=notrunc ", "if=/file of=/dev/null iflag=direct "
	g.counts("iolimit", slow(write+"bs=64k count=48"))
	g.do("set", "--volume=more,mp=/more,size=64M,layout=image")
	slow("if=/dev/urandom of=/more/file oflag=direct bs=64k count=48")()
	g.abort()
	slow(read + "bs=64k count=48")()
	g.carried()
	g.counts("iolimit", slow(read+"bs=256k count=12")) // takes next to no CPU time

	g.set(func(c cluster.Counters) bool { return c.IOBytes.Limit == 0 && c.IOOps.Limit == 20 }, "--iolimit=unlimited", "--iopslimit=20")
	g.counts("iopslimit", slow(read+"bs=4k count=60"))
	g.carried()
	g.counts("iopslimit", slow(write+"bs=4k count=60"))

	g.set(func(c cluster.Counters) bool { return c.IOOps.Limit == 0 && c.IOPrioUnenforced }, "--iopslimit=unlimited", "--ioprio=0")
	g.contains(g.do("show"), "0 (not enforced)") // the lab's disks have no scheduler
	g.eventually("the limits are gone", func() bool {
		g.sh("dd " + read + "bs=4k")
		c := g.counters()
		return c.IOOps.Peak > 60 && c.IOBytes.Peak > 2<<20
	})
}

// The host's disk sees what is written to an image a second time.
func TestDiskLoadIsCountedOnce(t *testing.T) {
	for _, layouts := range [][2]string{{"dir", "image"}, {"image", "dir"}} {
		t.Run(fmt.Sprint(layouts), func(t *testing.T) {
			g := newGuest(t, "--layout="+layouts[0], "--volume=more,mp=/more,size=64M,layout="+layouts[1])
			g.sh("for d in / /more/; do dd if=/dev/zero of=${d}file bs=1M count=16 oflag=direct; done")
			var shown struct{ Usage cluster.Usage }
			g.eventually("the writes are counted", func() bool {
				return c.JSON(g.Context(), &shown, "show", g.ctid) == nil && shown.Usage.WriteBytes >= 32<<20
			})
			if u := shown.Usage; u.WriteBytes > 40<<20 {
				t.Errorf("32 MiB are counted as %d", u.WriteBytes>>20)
			}
		})
	}
}

func TestCPUMask(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Skip("needs two CPUs")
	}
	g := newGuest(t, "--cpumask=1")
	allowed := func() string { return g.sh("grep Cpus_allowed_list /proc/1/status /proc/self/status | cut -f2 | uniq") }
	g.equal("CPUs", allowed(), "1")
	g.migrate()
	g.equal("CPUs after a move", allowed(), "1")
	g.refused("has only the CPUs", "set", "--cpumask=8000")
	g.do("set", "--cpumask=0")
	g.eventually("the mask changes", func() bool { return allowed() == "0" })
	g.do("set", "--cpumask=all")
	g.eventually("the mask is lifted", func() bool { a := allowed(); return strings.HasPrefix(a, "0-") && !strings.Contains(a, "\n") })
}
