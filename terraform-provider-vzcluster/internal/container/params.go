package container

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// params has every field of a spec. They are applied in this order: volumes take their defaults from the root.
var params = slices.Concat(basics, limits, networking, attachments, placement)

const nextStart = " It applies from the next start."

var basics = []param{
	text("template", "template", "The template that it is made from.", func(s *spec) *string { return &s.Template }).is(kind.Required).fixed(),
	text("hostname", cluster.FieldHostname, "Its host name; at first its name.", func(s *spec) *string { return &s.Hostname }).is(kind.Chosen),
	text("description", cluster.FieldDescription, "A note.", func(s *spec) *string { return &s.Description }),
	texts("tags", kind.Set, cluster.FieldTags, "Its tags.", func(s *spec) *[]string { return &s.Tags }, nil),
	flag("onboot", cluster.FieldOnBoot, "Start it again after its node has booted.", func(s *spec) *bool { return &s.OnBoot }).or(true),
	number("boot_order", cluster.FieldBootOrder, "On its node, containers with a higher one start first.", func(s *spec) *uint64 { return &s.BootOrder }),
	flag("protect", cluster.FieldProtect, "The cluster refuses to destroy or replace it until `false` has been applied.", func(s *spec) *bool { return &s.Protect }),
	flag("privileged", "privileged", "It has no user namespace. Needs an admin.", func(s *spec) *bool { return &s.Privileged }).fixed(),
	flag("nesting", cluster.FieldNesting, "It may run containers itself."+nextStart, func(s *spec) *bool { return &s.Nesting }),
	flag("full_sandbox", cluster.FieldFullSandbox, "The guest may use sandboxing that cannot migrate live."+nextStart, func(s *spec) *bool { return &s.FullSandbox }),
	texts("init", kind.List, cluster.FieldInit, "Process 1 and its arguments, if not `/sbin/init`."+nextStart, func(s *spec) *[]string { return &s.Init }, nil),
	text("user_data", cluster.FieldUserData, "User data for cloud-init. The state has it."+nextStart, func(s *spec) *string { return &s.UserData }).sensitive(),
}

var limits = []param{
	amount(cpus("cpus", cluster.FieldCPU, "CPUs, with up to three decimals, or `unlimited`.", func(s *spec) *uint64 { return &s.Resources.CPUMilli }),
		cluster.FieldUnlimitedCPU, func(s *spec) *bool { return &s.Unlimited.CPU }).or("1"),
	amount(size("memory", cluster.FieldMemory, "A size, or `unlimited`.", func(s *spec) *uint64 { return &s.Resources.MemoryBytes }),
		cluster.FieldUnlimitedMemory, func(s *spec) *bool { return &s.Unlimited.Memory }).or(formatSize(cluster.DefaultMemory)),
	size("swap", cluster.FieldSwap, "Swap in addition to the memory.", func(s *spec) *uint64 { return &s.SwapBytes }).or("0"),
	amount(size("disk", cluster.FieldDisk, "The size of the root, or `unlimited`.", func(s *spec) *uint64 { return &s.Resources.DiskBytes }),
		cluster.FieldUnlimitedDisk, func(s *spec) *bool { return &s.Unlimited.Disk }).or(formatSize(cluster.DefaultDisk)),
	number("disk_inodes", cluster.FieldDiskInodes, "Files and directories of the root. An image gains more as it grows, which is no drift.", func(s *spec) *uint64 { return &s.DiskInodes }),
	parsed("layout", cluster.FieldLayout, "`dir` or `image`.", func(s *spec) *cluster.Layout { return &s.Layout },
		func(v string) (cluster.Layout, error) { return cluster.Layout(v), nil }, func(l cluster.Layout) string { return string(l.OrDir()) }).is(kind.Chosen),
	named("storage", "storage", cluster.StorageLocal, "A shared storage for the root, or `local`. Only `migrate --storage` changes it.", func(s *spec) *string { return &s.Storage }).is(kind.Chosen),
	number("cpu_units", cluster.FieldCPUUnits, "Its share of a busy node's CPUs; 0 counts as 1000.", func(s *spec) *uint64 { return &s.CPUUnits }),
	number("cpu_limit", cluster.FieldCPULimit, "CPU time, in per cent of one CPU.", func(s *spec) *uint64 { return &s.CPULimit }),
	text("cpu_mask", cluster.FieldCPUMask, "The CPUs that it runs on, as `0-3,8`.", func(s *spec) *string { return &s.CPUMask }),
	number("processes", cluster.FieldNumProc, "Processes and threads; 0 counts as 4096.", func(s *spec) *uint64 { return &s.NumProc }),
	define("io_priority", kind.Number, cluster.FieldIOPrio, "Its share of a busy disk, from 0 to 7.", ioPriority, setIOPriority).or(int64(cluster.DefaultIOPrio)),
	blank("io_limit", cluster.FieldIOLimit, "A size per second, for reads and for writes.", func(s *spec) *uint64 { return &s.IOLimit }, parseSize, formatSize),
	number("iops_limit", cluster.FieldIOPSLimit, "Operations per second, for reads and for writes.", func(s *spec) *uint64 { return &s.IOPSLimit }),
}

var placement = []param{
	text("pool", cluster.FieldPool, "The pool of nodes that it runs in.", func(s *spec) *string { return &s.Rules.Pool }),
	texts("constraints", kind.Set, cluster.FieldConstraints, "Conditions on its node's labels: `KEY=VALUE` or `KEY!=VALUE`.", func(s *spec) *[]string { return &s.Rules.Constraints }, nil),
	texts("affinity", kind.Set, cluster.FieldAffinity, "Groups that stay together: `GROUP` or `GROUP@LABEL`.", func(s *spec) *[]string { return &s.Rules.Affinity }, nil),
	texts("anti_affinity", kind.Set, cluster.FieldAntiAffinity, "Groups that stay apart.", func(s *spec) *[]string { return &s.Rules.AntiAffinity }, nil),
	texts("spread", kind.Set, cluster.FieldSpread, "Groups that are spread evenly.", func(s *spec) *[]string { return &s.Rules.Spread }, nil),
	define("rebalance", kind.Bool, cluster.FieldNoRebalance, "Rebalancing may move it.", func(s *spec) any { return !s.NoRebalance },
		func(s *spec, v any) error { s.NoRebalance = v == false; return nil }).or(true),
	text("fallback", cluster.FieldFallback, "What an evacuation does if it cannot move live: `refuse`, `leave`, `restart` or `stop`.", func(s *spec) *cluster.Fallback { return &s.Fallback }),
	flag("postcopy", cluster.FieldPostCopy, "A migration may switch to post-copy.", func(s *spec) *bool { return &s.PostCopy }),
	flag("allow_inode_change", cluster.FieldInodes, "It migrates live although a program depends on inode numbers.", func(s *spec) *bool { return &s.AllowInodeChange }),
	flag("ha", cluster.FieldHA, "Start it on another node when its own has died.", func(s *spec) *bool { return &s.HA }),
	number("ha_priority", cluster.FieldHAPriority, "After a failure, containers with a higher one start first.", func(s *spec) *int { return &s.HAPriority }),
	text("replica", cluster.FieldReplica, "The node for a standby copy, or `auto`.", func(s *spec) *string { return &s.Replica }),
	duration("replica_interval", cluster.FieldReplicaInterval, "How often the replica is updated, as `30s`.", func(s *spec) *time.Duration { return &s.ReplicaInterval }),
	duration("max_data_loss", cluster.FieldMaxDataLoss, "How much a failover to the replica may lose, as `5m`.", func(s *spec) *time.Duration { return &s.MaxDataLoss }),
}

func ioPriority(s *spec) any {
	if s.IOPrio == nil {
		return int64(cluster.DefaultIOPrio)
	}
	return int64(*s.IOPrio)
}

func setIOPriority(s *spec, v any) error {
	if s.IOPrio = new(int(object.As[int64](v))); *s.IOPrio == cluster.DefaultIOPrio {
		s.IOPrio = nil
	}
	return nil
}
