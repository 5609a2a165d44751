package cgroup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// DefaultNumProc bounds processes and threads of a container whose spec names no limit, so that a fork bomb stays inside.
const DefaultNumProc = 4096

// Resources are the limits of the cgroups. The CPU set and I/O limits depend on the host: see [SetHostLimits].
func Resources(s cluster.Spec) *cgroups.Resources {
	res := &cgroups.Resources{Memory: -1, MemorySwap: -1, CpuQuota: -1, CpuPeriod: CPUPeriod}
	if s.Limits().MemoryBytes > 0 {
		res.Memory = clampInt64(s.Resources.MemoryBytes)
		res.MemorySwap = clampInt64(s.Resources.MemoryBytes + min(s.SwapBytes, 1<<62))
	}
	if !SwapAccounting() {
		res.MemorySwap = 0
	}
	if milli := CPUMilli(s); milli > 0 {
		res.CpuQuota = max(clampInt64(milli)*CPUPeriod/1000, MinCPUQuota)
	}
	units := s.CPUUnits
	if units == 0 {
		units = 1000
	}
	res.CpuShares = min(max(min(units, 1<<32)*1024/1000, 2), 262144)
	res.CpuWeight = cgroups.ConvertCPUSharesToCgroupV2Value(res.CpuShares)
	pids := int64(DefaultNumProc)
	if s.NumProc > 0 {
		pids = clampInt64(s.NumProc)
	}
	res.PidsLimit = &pids
	return res
}

const (
	CPUPeriod   = 100000 // microseconds
	MinCPUQuota = cglimit.MinCPUQuota
)

// CPUMilli is the stricter of the promise and the limit; 0 means no limit.
func CPUMilli(s cluster.Spec) uint64 {
	limit := min(s.CPULimit, 1<<32) * 10
	promise := min(s.Limits().CPUMilli, 1<<32)
	if limit == 0 || (promise != 0 && promise < limit) {
		return promise
	}
	return limit
}

func clampInt64(v uint64) int64 { return int64(min(v, 1<<62)) }

// Unlimited is the CPU quota of those who may take what there is.
const Unlimited = -1

// SetCPUQuota says how much CPU time a container gets in each period, in microseconds.
//
// While it stands still CRIU works in it: in the tasks' own context at the source, in their cgroups at the target. A quota would make that last a period
// or more, with everybody waiting.
func SetCPUQuota(m cgroups.Manager, quota int64) error {
	dir, file, value := m.Path("cpu"), "cpu.cfs_quota_us", strconv.FormatInt(quota, 10)
	if cgroups.IsCgroup2UnifiedMode() {
		dir, file, value = m.Path(""), "cpu.max", fmt.Sprintf("%d %d", quota, CPUPeriod)
		if quota == Unlimited {
			value = "max"
		}
	}
	if err := cgroups.WriteFile(dir, file, value); err != nil {
		return fmt.Errorf("CPU quota: %w", err)
	}
	return nil
}

// ShareCPU moves a process to where this one gets its CPU time, unless it has ended.
func ShareCPU(pid int) error {
	own, err := cgroups.ParseCgroupFile("/proc/self/cgroup")
	dir := filepath.Join(Mount, own[""])
	if !cgroups.IsCgroup2UnifiedMode() {
		dir, err = cgroups.GetOwnCgroupPath("cpu")
	}
	if err != nil {
		return err
	}
	if err := cgroups.WriteCgroupProc(dir, pid); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

const (
	// useWindow is for how long a container is watched before it is slowed down.
	useWindow = 500 * time.Millisecond
)

// CPUUse measures how much CPU time a container takes, in microseconds per period.
func CPUUse(ctx context.Context, m cgroups.Manager) (int64, error) {
	start := time.Now()
	before, err := m.GetStats()
	if err != nil {
		return 0, err
	}
	if sys.Sleep(ctx, useWindow); ctx.Err() != nil {
		return 0, ctx.Err()
	}
	after, err := m.GetStats()
	if err != nil {
		return 0, err
	}
	used := time.Duration(after.CpuStats.CpuUsage.TotalUsage - before.CpuStats.CpuUsage.TotalUsage)
	return int64(CPUPeriod * used.Seconds() / time.Since(start).Seconds()), nil
}

// Throttled tells whether a spec limits I/O.
func Throttled(s cluster.Spec) bool { return s.IOLimit > 0 || s.IOPSLimit > 0 }

// SetHostLimits sets the limits that name this host's CPUs and disks. One that neither s nor the cgroup has stays unset. disks are those of
// the container's volumes, as MAJOR:MINOR.
func SetHostLimits(dirs cgstat.Dirs, s cluster.Spec, disks func() []string) (err error) {
	if s.CPUMask != "" || cglimit.HasCPUs(dirs) {
		err = cglimit.CPUs(dirs, s.CPUMask)
	}
	if s.IOPrio != nil || cglimit.HasPriority(dirs) {
		err = errors.Join(err, cglimit.Priority(dirs, s.IOPrio))
	}
	return errors.Join(err, SetIOLimits(dirs, s, disks))
}

// SetIOLimits is the part of [SetHostLimits] that throttles.
func SetIOLimits(dirs cgstat.Dirs, s cluster.Spec, disks func() []string) error {
	if Throttled(s) || cglimit.HasThrottle(dirs) {
		return cglimit.Throttle(dirs, disks(), s.IOLimit, s.IOPSLimit)
	}
	if _, v1 := dirs["blkio"]; v1 { // it counts I/O only on a device that has had a rule
		_ = cglimit.Throttle(dirs, disks(), 0, 0) // a disk that takes none is no reason not to run
	}
	return nil
}
