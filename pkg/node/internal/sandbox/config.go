package sandbox

import (
	"cmp"
	"strconv"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/application"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// config derives libcontainer's configuration from the record. It depends on nothing but the record, this runtime's configuration and
// the host's kernel, so that a target derives for a restored container what its source had started it with.
func (b *Box) config() *configs.Config {
	c := b.Container
	cfg := &configs.Config{
		Rootfs:          b.host.Entrance(c.CTID),
		RootPropagation: unix.MS_PRIVATE | unix.MS_REC,
		Hostname:        guestnames.Hostname(c),
		Version:         "1.3.0",
		Labels:          []string{"org.vzcluster.ctid=" + c.CTID},
		Namespaces: configs.Namespaces{
			{Type: configs.NEWNS}, {Type: configs.NEWPID}, {Type: configs.NEWUTS}, {Type: configs.NEWIPC},
			{Type: configs.NEWNET}, {Type: configs.NEWCGROUP},
		},
		Capabilities: capabilities(c.Spec.Privileged),
		Seccomp:      seccompFilter(c.Spec.FullSandbox),
		Cgroups:      &cgroups.Cgroup{Path: b.host.cgroups.TaskPath(c), Resources: cgroup.Resources(c.Spec)},
		Rlimits:      b.host.rlimits(),
		OomScoreAdj:  OOMScoreAdj(),
	}
	if c.Spec.Privileged { // in a user namespace the kernel refuses such writes itself
		cfg.ReadonlyPaths = []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}
	} else {
		ids := []configs.IDMap{{ContainerID: 0, HostID: int64(c.IDBase), Size: cluster.IDRange}}
		cfg.Namespaces = append(cfg.Namespaces, configs.Namespace{Type: configs.NEWUSER})
		cfg.UIDMappings, cfg.GIDMappings = ids, ids
	}
	cfg.Sysctl = map[string]string{}
	if b.host.agentsAreCurrent() { // ping needs no capability then; the first release would refuse the setting
		cfg.Sysctl["net.ipv4.ping_group_range"] = "0 " + strconv.Itoa(cluster.IDRange-1)
	}
	if !c.Spec.FullSandbox && sys.Exists("/proc/sys/net/mptcp/enabled") { // CRIU lacks MPTCP; programs that prefer it, as Go's do, fall back to TCP
		cfg.Sysctl["net.mptcp.enabled"] = "0"
	}
	for _, m := range b.mounts() {
		if m.Type == "" {
			continue
		}
		made := &configs.Mount{Device: m.Type, Source: cmp.Or(m.Source, m.Type), Destination: m.Destination, Flags: m.Flags, Data: m.Data}
		if m.Flags&unix.MS_BIND != 0 {
			made.PropagationFlags = []int{unix.MS_PRIVATE}
		}
		cfg.Mounts = append(cfg.Mounts, made)
	}
	for _, r := range b.host.resources {
		r.configure(b, cfg)
	}
	return cfg
}

// initEnv is the environment of pid 1. CONSOLE makes busybox's and sysvinit's init use our FIFO. VZ_EPOCH is larger at each start on another node:
// a program can use it as a fencing token towards what is outside of the cluster.
func initEnv(c cluster.Container) []string {
	return append([]string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "TERM=linux", "HOME=/", "CONSOLE=/dev/console"}, identityEnv(c)...)
}

func identityEnv(c cluster.Container) []string {
	return []string{"container=vzcluster", "VZ_CTID=" + c.CTID, "VZ_NODE=" + c.Node, "VZ_EPOCH=" + strconv.FormatUint(uint64(c.Epoch), 10)}
}

// initArgs is the argv of pid 1, but for the command that a reaper is given.
func initArgs(c cluster.Container) []string {
	if len(c.Spec.Init) > 0 {
		return c.Spec.Init
	}
	if c.Spec.Application {
		return []string{application.Reaper}
	}
	return []string{"/sbin/init"}
}
