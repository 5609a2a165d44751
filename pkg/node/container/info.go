package container

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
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
	f.Kernel, f.Arch, f.Cgroup, f.CPUFlags = unix.ByteSliceToString(uts.Release[:]), runtime.GOARCH, cgroup.Mode(), cpuFlags()
	words, err := cpuid.Words()
	if err != nil {
		return info, fmt.Errorf("probe CPU: %w", err)
	}
	f.XSaveSize, f.CPUID = cpuid.XSaveSize(), words
	online, _ := os.ReadFile("/sys/devices/system/cpu/online") // without it any mask is tried
	f.CPUs, f.Quota = strings.TrimSpace(string(online)), r.copies.Storage.Quota()
	if err := storage.CheckImages(); err != nil {
		f.NoImage = err.Error()
	}
	if c, err := r.checkpoints.Probe(ctx); err != nil {
		f.NotLive = err.Error()
		r.log.Error("no live migration from or to this host", "err", err)
	} else {
		f.CRIU, f.CRIUVersion, info.Twins = c.Version, c.Number, r.checkpoints.TwinsPolicy()
		if len(criu.Features(r.cfg.CRIU)) == 0 {
			r.log.Warn("a stock build of CRIU: downtime is longer, and more is refused; see 'vznode check'", "criu", r.cfg.CRIU)
		}
		if c.SlowStart {
			r.log.Warn("/run is not a tmpfs: each freeze takes about 40 ms more")
		}
		if err := memtrack.CanWatch(); err != nil {
			r.log.Warn("dirty pages cannot be tracked, so memory is compared: migrations from here have 0.3 s more downtime per GiB",
				"err", err)
		}
	}
	info.Storage, info.FoldsNames = r.copies.Storage.Reachable(), fstree.CheckFolding(r.copies.PrivateDir()) != nil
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
		if err := unix.Statfs(r.copies.PrivateDir(), &st); err != nil {
			return info, fmt.Errorf("probe disk: %w", err)
		}
		info.Capacity.DiskBytes = st.Blocks * uint64(st.Bsize)
	}
	return info, nil
}

// SetAgentsFormat implements [node.FormatFollower].
func (r *Runtime) SetAgentsFormat(format int) { r.boxes.SetAgentsFormat(format) }

// Degraded tells whether a result of [Runtime.Info] lacks something that a later probe may find.
func (r *Runtime) Degraded(info cluster.NodeInfo) bool {
	return info.Features.NotLive != "" || info.FoldsNames || len(info.Storage) < len(r.cfg.Storage)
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
