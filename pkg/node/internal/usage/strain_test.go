package usage

import (
	"math"
	"testing"
	"time"
)

func TestStrain(t *testing.T) {
	var s strain
	var r reading
	now := time.Now()
	// pass lets ten minutes go by, with so much in each second.
	pass := func(waited, diskBusy, linkBusy time.Duration, scanned uint64) (pressure float64, disk, net uint64) {
		for range 600 {
			r = reading{memoryWait: r.memoryWait + waited, scanned: r.scanned + scanned,
				disks: devices{bytes: r.disks.bytes + uint64(diskBusy/10), busy: map[string]time.Duration{"sda": r.disks.busy["sda"] + diskBusy, "sdb": 0}},
				links: devices{bytes: r.links.bytes + uint64(linkBusy/4), busy: map[string]time.Duration{"tx": r.links.busy["tx"] + linkBusy}, most: 125e6}}
			now = now.Add(time.Second)
			pressure, disk, net = s.update(r, now)
		}
		return pressure, disk, net
	}
	near := func(got uint64, want float64) bool { return math.Abs(float64(got)/want-1) < 0.001 }
	if pressure, disk, net := pass(time.Second/2, 0, 0, 0); pressure != 0 || disk != 0 || net != 125e6 {
		t.Errorf("idle, with a container at its own limit: %v, %v, %v", pressure, disk, net)
	}
	if pressure, disk, net := pass(time.Second/2, time.Second/2, time.Second/4, 100); pressure != 0.5 || !near(disk, 100e6) || !near(net, 250e6) {
		t.Errorf("busy: %v, %v, %v", pressure, disk, net)
	}
	if pressure, disk, net := pass(0, 0, 0, 0); pressure != 0 || !near(disk, 100e6) || net != 125e6 {
		t.Errorf("idle again: %v, %v, %v", pressure, disk, net)
	}
}

func TestKernelFiles(t *testing.T) {
	const stat = "  100  0  2000  50  300  0  4000  70  0  800  3200  0 0 0 0"
	if bytes, busy := diskStat(stat, true); bytes != 6000*512 || busy != 800*time.Millisecond {
		t.Errorf("rotating: %d, %v", bytes, busy)
	}
	if _, busy := diskStat(stat, false); busy != 200*time.Millisecond {
		t.Errorf("solid: %v", busy)
	}
	if got := scanned("pgscan_kswapd 5\npgscan_direct 7\npgscan_direct_throttle 100\npgscan_file 1000\n"); got != 12 {
		t.Errorf("scanned: %d", got)
	}
	if u, err := new(Meters).Host(); err != nil || u.MemoryBytes == 0 || u.MemoryTotal < u.MemoryBytes {
		t.Errorf("this host: %+v, %v", u, err)
	}
}

func FuzzKernelFiles(f *testing.F) {
	f.Add("1 2 3 4 5 6 7 8 9 10 11\npgscan_direct 7")
	f.Fuzz(func(_ *testing.T, text string) {
		diskStat(text, len(text)%2 == 0)
		scanned(text)
	})
}
