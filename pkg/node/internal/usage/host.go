package usage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	userHz     = 100 // of /proc/stat, on every architecture that Go knows
	sectorSize = 512 // of /sys/block/*/stat, whatever the disk's own is
)

// Host measures the whole host, from /proc and /sys.
func Host() (cluster.HostUsage, error) {
	var u cluster.HostUsage
	stat, err1 := os.ReadFile("/proc/stat")
	total, available, err2 := meminfo.Read()
	if err := errors.Join(err1, err2); err != nil {
		return u, fmt.Errorf("usage of the host: %w", err)
	}
	u.CPUNanos = busy(string(stat))
	u.MemoryBytes = total - min(total, available)
	if psi, err := os.ReadFile("/proc/pressure/cpu"); err == nil { // absent without CONFIG_PSI or with psi=0
		u.CPUWaitNanos = someWaited(string(psi))
	}
	// Only what stands for hardware has a device: bridges, veths, partitions and mappings would count the same bytes again.
	for _, dev := range hardware("/sys/class/net/*/device") {
		u.NetBytes += sys.ReadNumber(filepath.Join(dev, "statistics/rx_bytes")) + sys.ReadNumber(filepath.Join(dev, "statistics/tx_bytes"))
	}
	for _, dev := range hardware("/sys/block/*/device") {
		b, _ := os.ReadFile(filepath.Join(dev, "stat"))
		if f := strings.Fields(string(b)); len(f) > 6 {
			u.DiskBytes += (sys.Number(f[2]) + sys.Number(f[6])) * sectorSize // sectors read and written: Documentation/block/stat.rst
		}
	}
	return u, nil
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
