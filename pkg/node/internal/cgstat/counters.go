package cgstat

import (
	"slices"
	"strings"
)

// Throttled is the number of periods in which the cgroup has used up its CPU quota.
func (d Dirs) Throttled() uint64 {
	s, _, _ := d.read("cpu", "cpu.stat", "cpu.stat")
	return sum(s, "nr_throttled")
}

// MemoryEvents are what the memory controller knows besides the present use.
type MemoryEvents struct {
	Peak, Swap                       uint64 // bytes; Peak is 0 on v2 before Linux 5.19
	Failures, SwapFailures, OOMKills uint64
}

// MemoryEvents reads them. v1 limits memory and swap together, which is the limit of memory unless the cgroup may swap.
func (d Dirs) MemoryEvents(maySwap bool) MemoryEvents {
	file := func(v1, v2 string) string {
		s, _, _ := d.read("memory", v1, v2)
		return s
	}
	events := file("memory.oom_control", "memory.events")
	e := MemoryEvents{Peak: number(file("memory.max_usage_in_bytes", "memory.peak")), OOMKills: sum(events, "oom_kill")}
	swap, swapEvents := file("memory.stat", "memory.swap.current"), file("memory.memsw.failcnt", "memory.swap.events")
	if _, v1 := d["memory"]; v1 {
		e.Swap, e.Failures, e.SwapFailures = sum(swap, "total_swap"), number(file("memory.failcnt", "")), number(swapEvents)
		if !maySwap {
			e.Failures, e.SwapFailures = e.Failures+e.SwapFailures, 0
		}
		e.Failures = max(e.Failures, e.OOMKills) // newer kernels do not count at the limit of memory and swap
	} else {
		e.Swap, e.Failures, e.SwapFailures = number(swap), sum(events, "max"), sum(swapEvents, "max")
	}
	return e
}

// PidEvents returns the highest number of tasks, and how many forks were refused.
func (d Dirs) PidEvents() (peak, refused uint64) {
	p, _, _ := d.read("pids", "pids.peak", "pids.peak")
	events, _, _ := d.read("pids", "pids.events", "pids.events")
	return number(p), sum(events, "max")
}

// DiskIO counts a cgroup's I/O.
type DiskIO struct{ ReadBytes, WriteBytes, Reads, Writes uint64 }

// DiskIO adds up the I/O on some devices, named MAJOR:MINOR. Those below a loop device or a mapping would count it again.
func (d Dirs) DiskIO(devices []string) DiskIO {
	lines := func(v1File string) (string, bool) {
		s, v1, _ := d.read("blkio", v1File, "io.stat")
		var kept strings.Builder
		for line := range strings.Lines(s) {
			if dev, rest, _ := strings.Cut(line, " "); slices.Contains(devices, dev) {
				kept.WriteString(strings.ReplaceAll(rest, "=", " "))
			}
		}
		return kept.String(), v1
	}
	s, v1 := lines("blkio.throttle.io_service_bytes_recursive")
	if !v1 {
		return DiskIO{sum(s, "rbytes"), sum(s, "wbytes"), sum(s, "rios"), sum(s, "wios")}
	}
	ops, _ := lines("blkio.throttle.io_serviced_recursive")
	return DiskIO{sum(s, "Read"), sum(s, "Write"), sum(ops, "Read"), sum(ops, "Write")}
}
