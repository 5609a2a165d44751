package usage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	userHz     = 100 // of /proc/stat, on every architecture that Go knows
	sectorSize = 512 // of /sys/block/*/stat, whatever the disk's own is
)

// Host measures the whole host, from /proc and /sys.
func (ms *Meters) Host() (cluster.HostUsage, error) {
	var u cluster.HostUsage
	stat, err1 := os.ReadFile("/proc/stat")
	total, available, err2 := meminfo.Read()
	if err := errors.Join(err1, err2); err != nil {
		return u, fmt.Errorf("usage of the host: %w", err)
	}
	u.CPUNanos = busy(string(stat))
	u.MemoryBytes, u.MemoryTotal = total-min(total, available), total
	if psi, err := os.ReadFile("/proc/pressure/cpu"); err == nil { // absent without CONFIG_PSI or with psi=0
		u.CPUWaitNanos = someWaited(string(psi))
	}
	now := readDevices()
	u.NetBytes, u.DiskBytes = now.links.bytes, now.disks.bytes
	u.MemoryPressure, u.DiskCapacity, u.NetCapacity = ms.strain.update(now, time.Now())
	return u, nil
}

// readDevices reads only what stands for hardware: bridges, veths, partitions and mappings would count the same bytes again.
func readDevices() reading {
	r := reading{disks: devices{busy: map[string]time.Duration{}}, links: devices{busy: map[string]time.Duration{}}}
	for _, dev := range hardware("/sys/class/net/*/device") {
		// Megabits per second. It cannot be read while the link is down, and is -1 where the driver does not know it.
		speed := sys.ReadNumber(filepath.Join(dev, "speed")) * 1e6 / 8
		r.links.most = max(r.links.most, speed)
		for _, way := range []string{"rx", "tx"} {
			bytes := sys.ReadNumber(filepath.Join(dev, "statistics", way+"_bytes"))
			if r.links.bytes += bytes; speed > 0 {
				r.links.busy[fmt.Sprint(dev, way, speed)] = time.Duration(float64(bytes) / float64(speed) * float64(time.Second))
			}
		}
	}
	for _, dev := range hardware("/sys/block/*/device") {
		b, _ := os.ReadFile(filepath.Join(dev, "stat"))
		bytes, busy := diskStat(string(b), sys.ReadNumber(filepath.Join(dev, "queue/rotational")) == 1 && !strings.HasPrefix(filepath.Base(dev), "vd"))
		r.disks.bytes, r.disks.busy[dev] = r.disks.bytes+bytes, busy
	}
	psi, _ := os.ReadFile("/proc/pressure/memory")
	vmstat, _ := os.ReadFile("/proc/vmstat")
	r.memoryWait, r.scanned = time.Duration(someWaited(string(psi))), scanned(string(vmstat))
	return r
}

// parallel is how many requests keep a disk without a spindle busy. The kernel counts it as busy from the first.
const parallel = 16

// diskStat reads the bytes that a disk has transferred, and for how long it was saturated: Documentation/block/stat.rst. Virtual disks
// claim to rotate, whatever is behind them.
func diskStat(stat string, rotates bool) (bytes uint64, busy time.Duration) {
	f := strings.Fields(stat)
	if len(f) < 11 {
		return 0, 0
	}
	ms := sys.Number(f[10]) / parallel // time_in_queue
	if rotates {
		ms = sys.Number(f[9]) // io_ticks
	}
	return (sys.Number(f[2]) + sys.Number(f[6])) * sectorSize, time.Duration(ms) * time.Millisecond
}

// scanned counts the pages that were looked at since the host was short of memory. Reclaim at a cgroup's limit counts in neither number.
func scanned(vmstat string) (pages uint64) {
	for line := range strings.Lines(vmstat) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); name == "pgscan_kswapd" || name == "pgscan_direct" {
			pages += sys.Number(value)
		}
	}
	return pages
}

// busy is the time for which CPUs were not idle: proc_stat(5). Guests' time is in that of the users already.
func busy(stat string) uint64 {
	line, _, _ := strings.Cut(stat, "\n")
	var ticks uint64
	for i, f := range strings.Fields(line) {
		switch i {
		case 1, 2, 3, 6, 7: // user, nice, system, irq, softirq
			ticks += sys.Number(f)
		}
	}
	return ticks * (1e9 / userHz)
}

// someWaited reads the total of "some avg10=0.00 avg60=0.00 avg300=0.00 total=12345", microseconds: Documentation/accounting/psi.rst.
func someWaited(psi string) uint64 {
	for line := range strings.Lines(psi) {
		if _, total, ok := strings.Cut(line, "total="); ok && strings.HasPrefix(line, "some") {
			return sys.Number(strings.TrimSpace(total)) * 1000
		}
	}
	return 0
}

func hardware(pattern string) []string {
	links, _ := filepath.Glob(pattern) // fails only for a bad pattern
	for i, l := range links {
		links[i] = filepath.Dir(l)
	}
	return links
}
