package sandbox

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/capability"
	"github.com/opencontainers/runc/libcontainer/configs"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/imagecheck"
	"github.com/vzcluster/vzcluster/pkg/node/internal/rlimit"
)

// capabilities is what init and exec'd processes may have. They are relative to the container's user namespace. Left out is what
// reaches the machine itself even from a container, or what a system container has no use for: SYS_MODULE, SYS_RAWIO, SYS_TIME,
// SYS_PACCT, SYS_RESOURCE, SYSLOG, MKNOD (nodes come from the host), MAC_*, AUDIT_CONTROL, AUDIT_READ, LINUX_IMMUTABLE, WAKE_ALARM,
// BLOCK_SUSPEND, PERFMON, BPF, CHECKPOINT_RESTORE. A privileged container also lacks DAC_READ_SEARCH (open_by_handle_at reaches any
// file of the file system with it) and SYS_PTRACE. Inheritable and ambient sets are empty.
func capabilities(privileged bool) *configs.Capabilities {
	caps := []string{
		"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_SETGID", "CAP_SETUID", "CAP_SETPCAP",
		"CAP_NET_BIND_SERVICE", "CAP_NET_BROADCAST", "CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_IPC_LOCK", "CAP_IPC_OWNER",
		"CAP_SYS_CHROOT", "CAP_SYS_ADMIN", "CAP_SYS_BOOT", "CAP_SYS_NICE", "CAP_SYS_TTY_CONFIG", "CAP_LEASE", "CAP_AUDIT_WRITE",
		"CAP_SETFCAP",
	}
	if !privileged {
		caps = append(caps, "CAP_DAC_READ_SEARCH", "CAP_SYS_PTRACE")
	}
	return &configs.Capabilities{Bounding: caps, Effective: caps, Permitted: caps}
}

// Allowed is what the images of a container may give to its processes at most: what they would have if they were started here.
func (b *Box) Allowed() imagecheck.Allowed {
	c, a := b.Container, imagecheck.Allowed{External: map[string]string{}, Tun: slices.Contains(b.Spec.Devices, cluster.DeviceTun)}
	bounding := b.config().Capabilities.Bounding
	for _, known := range capability.ListKnown() {
		if slices.Contains(bounding, "CAP_"+strings.ToUpper(known.String())) {
			a.Capabilities |= 1 << known
		}
	}
	if !c.Spec.Privileged {
		a.IDBase, a.IDs = uint32(c.IDBase), cluster.IDRange
	}
	for _, e := range b.Restorable() {
		a.External[e.Key] = e.Destination
	}
	return a
}

// rlimits are those of init, and of each exec.
func (h *Host) rlimits() (all []configs.Rlimit) {
	for resource, l := range rlimit.ForGuests(h.agentsFormat.Load() >= cluster.Format6) {
		all = append(all, configs.Rlimit{Type: resource, Soft: l.Soft, Hard: l.Hard})
	}
	return all
}

// OOMScoreAdj is 0 if the agent itself is protected from the OOM killer: containers must not inherit that.
func OOMScoreAdj() *int {
	b, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		return nil
	}
	if n, err := strconv.Atoi(strings.TrimSpace(string(b))); err != nil || n >= 0 {
		return nil
	}
	return new(int)
}
