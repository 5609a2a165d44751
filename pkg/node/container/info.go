package container

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cpuid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// Info implements [node.Runtime]. Without a tmpfs for images, or with a CRIU that is missing or too old, CRIU's fields are empty: the node runs containers, but does
// not move them live, and says why. Features.Transfer is the agent's to fill in.
func (r *Runtime) Info(ctx context.Context) (cluster.NodeInfo, error) {
	info := cluster.NodeInfo{Address: r.cfg.Address, Version: cluster.Version, Capacity: r.cfg.Capacity}
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		return info, fmt.Errorf("probe host: %w", err)
	}
	f := &info.Features
	f.Kernel, f.Arch, f.Cgroup, f.CPUFlags = unix.ByteSliceToString(uts.Release[:]), runtime.GOARCH, cgroupMode(), cpuFlags()
	f.XSaveSize = cpuid.XSaveSize()
	online, _ := os.ReadFile("/sys/devices/system/cpu/online") // without it any mask is tried
	f.CPUs, f.Quota = strings.TrimSpace(string(online)), r.roots.Quota()
	if err := storage.CheckImages(); err != nil {
		f.NoImage = err.Error()
	}
	if c, err := r.probeLive(ctx); err != nil {
		f.NotLive = err.Error()
		r.log.Error("no live migration from or to this host", "err", err)
	} else {
		f.CRIU, f.CRIUVersion = c.Version, c.Number
		if r.preloadDir() == "" {
			r.log.Warn("no preload library for this build of CRIU: downtime is longer; see 'vznode check'", "criu", r.cfg.CRIU)
		}
		if c.SlowStart {
			r.log.Warn("/run is not a tmpfs: each freeze takes about 40 ms more")
		}
		if err := memtrack.CanWatch(); err != nil {
			r.log.Warn("dirty pages cannot be tracked, so memory is compared: migrations from here have 0.3 s more downtime per GiB",
				"err", err)
		}
	}
	info.Storage = r.storages()
	if info.Capacity.CPUMilli == 0 {
		info.Capacity.CPUMilli = uint64(runtime.NumCPU()) * 1000
	}
	if info.Capacity.MemoryBytes == 0 {
		var si unix.Sysinfo_t
		if err := unix.Sysinfo(&si); err != nil {
			return info, fmt.Errorf("probe memory: %w", err)
		}
		info.Capacity.MemoryBytes = uint64(si.Totalram) * uint64(si.Unit)
	}
	if info.Capacity.DiskBytes == 0 {
		var st unix.Statfs_t
		if err := unix.Statfs(r.privateDir(), &st); err != nil {
			return info, fmt.Errorf("probe disk: %w", err)
		}
		info.Capacity.DiskBytes = st.Blocks * uint64(st.Bsize)
	}
	return info, nil
}

// Degraded tells whether a result of [Runtime.Info] lacks something that a later probe may find.
func (r *Runtime) Degraded(info cluster.NodeInfo) bool {
	return info.Features.NotLive != "" || len(info.Storage) < len(r.cfg.Storage)
}

// preloadDir is the directory of the libraries for CRIU; empty if they were not tested with the CRIU that is installed now.
func (r *Runtime) preloadDir() string {
	if !criu.Tested(r.cfg.CRIUPreload, r.cfg.CRIU) {
		return ""
	}
	return r.cfg.CRIUPreload
}

// probeLive tells why containers can't be moved live, or with which CRIU.
func (r *Runtime) probeLive(ctx context.Context) (criu.Info, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(r.cfg.RunDir, &st); err != nil {
		return criu.Info{}, fmt.Errorf("statfs %s: %w", r.cfg.RunDir, err)
	}
	if st.Type != unix.TMPFS_MAGIC {
		return criu.Info{}, fmt.Errorf("%s is not on a tmpfs, and the memory of containers, with their secrets, must not get onto a disk: "+
			"mount a tmpfs there before the agent starts", r.cfg.RunDir)
	}
	return criu.Probe(ctx, r.cfg.CRIU)
}

func cgroupMode() string {
	switch {
	case cgroups.IsCgroup2UnifiedMode():
		return "v2"
	case cgroups.IsCgroup2HybridMode():
		return "hybrid"
	}
	return "v1"
}

// cpuFlags are those of the first processor, sorted.
func cpuFlags() []string {
	b, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(b)) {
		key, val, _ := strings.Cut(line, ":")
		if k := strings.TrimSpace(key); k == "flags" || k == "Features" {
			f := strings.Fields(val)
			slices.Sort(f)
			return f
		}
	}
	return nil
}
