package cluster

// The names of a spec's fields in a change (SetContainerRequest.fields): their paths in the spec's JSON.
const (
	FieldHostname    = "hostname"
	FieldCPU         = "resources.cpu_milli"
	FieldMemory      = "resources.memory_bytes"
	FieldDisk        = "resources.disk_bytes"
	FieldSwap        = "swap_bytes"
	FieldCPUUnits    = "cpuunits"
	FieldCPULimit    = "cpulimit"
	FieldNumProc     = "numproc"
	FieldAddresses   = "net.addresses"
	FieldGateway     = "net.gateway"
	FieldNameserver  = "net.nameserver"
	FieldBridge      = "net.bridge"
	FieldNetwork     = "net.network"
	FieldSearch      = "net.search"
	FieldRoutes      = "net.routes"
	FieldRate        = "net.rate"
	FieldInterfaces  = "net.interfaces"
	FieldOnBoot      = "onboot"
	FieldRestart     = "restart"
	FieldBootOrder   = "bootorder"
	FieldDescription = "description"
	FieldPostCopy    = "postcopy"
	FieldInit        = "init"
	FieldHA          = "ha"
	FieldHAPriority  = "ha_priority"
	FieldFullSandbox = "full_sandbox"
	FieldFallback    = "fallback"
	FieldInodes      = "allow_inode_change"
	FieldNoRebalance = "no_rebalance"

	FieldLayout          = "layout"
	FieldDiskInodes      = "diskinodes"
	FieldCPUMask         = "cpumask"
	FieldIOPrio          = "ioprio"
	FieldIOLimit         = "iolimit"
	FieldIOPSLimit       = "iopslimit"
	FieldUnlimitedCPU    = "unlimited.cpus"
	FieldUnlimitedMemory = "unlimited.ram"
	FieldUnlimitedDisk   = "unlimited.diskspace"

	FieldVolumes = "volumes"
	FieldBinds   = "binds"
	FieldDevices = "devices"
	FieldNesting = "nesting"
	FieldProtect = "protect"
	FieldTags    = "tags"

	FieldUserData = "user_data"

	FieldApplication = "application"
	FieldEntrypoint  = "entrypoint"
	FieldCommand     = "command"
	FieldEnv         = "env"

	FieldReplica         = "replica"
	FieldReplicaInterval = "replica_interval"
	FieldMaxDataLoss     = "max_data_loss"

	FieldPool         = "rules.pool"
	FieldConstraints  = "rules.constraints"
	FieldAffinity     = "rules.affinity"
	FieldAntiAffinity = "rules.anti_affinity"
	FieldSpread       = "rules.spread"
	FieldPrefer       = "rules.prefer"
)

// params has a row for every field of [Spec], in the order in which they are validated. The command line, the REST reference and the
// provider are made from it: see "Adding a parameter" in docs/architecture.md.
var params = located([]Param{
	{Field: "template", Flag: "ostemplate", Arg: "TEMPLATE", Required: true, Effect: EffectFixed, Format: Format1, check: checkTemplate,
		Doc: "The template that its root file system is made from."},
	{Field: FieldHostname, Flag: "hostname", By: ByNetwork, Format: Format1, check: checkHostname,
		Doc: "The host name inside, of at most 64 characters."},
	{Field: FieldCPU, Flag: "cpus", Unit: UnitMilliCPU, Min: 1, Max: MaxCPUMilli, Initial: DefaultCPUMilli, Example: "1", LiftedBy: FieldUnlimitedCPU, Format: Format1,
		Doc: "The number of CPUs."},
	{Field: FieldMemory, Flag: "ram", Unit: UnitBytes, Min: MinMemory, Max: MaxBytes, Initial: DefaultMemory, Example: "512M", LiftedBy: FieldUnlimitedMemory, Format: Format1,
		Doc: "The limit of its memory, without swap."},
	{Field: FieldRAMGuarantee, Flag: "ram-guarantee", None: "default", Unit: UnitBytes, Min: 1 << 20, Max: MaxBytes, Default: "the cluster's share of the limit", Example: "256M", Format: Format6, check: checkGuarantee,
		Doc: "The part of its memory that placement reserves, and that the kernel reclaims last."},
	{Field: FieldDisk, Flag: "diskspace", Arg: "SIZE[:SIZE]", Unit: UnitBytes, Min: MinDisk, Max: MaxBytes, Initial: DefaultDisk, Example: "10G", LiftedBy: FieldUnlimitedDisk, Format: Format1,
		Doc: "The disk space of its root."},
	{Field: FieldSwap, Flag: "swap", Unit: UnitBytes, Max: MaxBytes, Default: "none", Example: "512M", Format: Format1,
		Doc: "Swap on top of its memory."},
	{Field: FieldCPUUnits, Flag: "cpuunits", Unit: UnitWeight, Min: 1, Max: MaxCPUUnits, Default: "1000", Example: "1000", Format: Format1,
		Doc: "Its share of a busy node's CPUs."},
	{Field: FieldCPULimit, Flag: "cpulimit", None: "unlimited", Unit: UnitPercent, Min: 1, Max: MaxCPUMilli / 10, Default: "as much as its CPUs give", Example: "150", Format: Format1,
		Doc: "A limit of CPU time, where 100 is one CPU."},
	{Field: FieldNumProc, Flag: "numproc", Arg: "N[:N]", Unit: UnitCount, Min: MinNumProc, Max: MaxNumProc, Default: "4096", Example: "1000", Format: Format1,
		Doc: "The highest number of processes and threads."},
	{Field: FieldAddresses, Flag: "ipadd", Arg: "ADDR[/LEN]|auto|dhcp", Example: "10.0.0.5/24 auto dhcp", By: ByNetwork, Format: Format1, check: checkNetwork,
		Doc: "The addresses of eth0, with a prefix length, a dotted netmask, or else the network's. `auto`, `auto4` and `auto6` come from the network's pool, `dhcp` from the guest's DHCP client."},
	{Field: FieldGateway, Flag: "gateway", Arg: "ADDR", None: "inherit", By: ByNetwork, Format: Format1, check: checkNetwork, checkNew: checkZones,
		Doc: "The address of the default gateway, if not that of the network or node."},
	{Field: FieldNameserver, Flag: "nameserver", Arg: "ADDR", None: "inherit", By: ByNetwork, Format: Format1, check: checkNetwork, checkNew: checkZones,
		Doc: "The addresses of up to 8 name servers, if not those of its networks or its node."},
	{Field: FieldBridge, Flag: "bridge", By: ByNetwork, Format: Format1, check: checkNetwork,
		Doc: "A bridge of the node for eth0, instead of a network or the node's default bridge."},
	{Field: FieldDiskInodes, Flag: "diskinodes", Arg: "N[:N]", None: "unlimited", Unit: UnitCount, Min: MinDiskInodes, Max: MaxDiskInodes, Example: "200000", Format: Format4,
		Doc: "The highest number of files and directories in its root.", Default: "as many as the file system holds"},
	{Field: FieldLayout, Flag: "layout", Arg: "dir|image", Format: Format4, check: checkLayout,
		Doc: "How its root is kept: `dir` is a directory, `image` a sparse ext4 image. A change converts a stopped container."},
	{Field: FieldCPUMask, Flag: "cpumask", Arg: "LIST", None: "all", Example: "0-3,8", Format: Format4, check: checkCPUMask,
		Doc: "The node's CPUs on which it may run, if not all, such as `0-3,8`."},
	{Field: FieldIOPrio, Flag: "ioprio", Unit: UnitRank, Max: MaxIOPrio, Example: "4", Format: Format4,
		Doc: "Its share of a busy disk: 0 is the least, and 4 a plain container's."},
	{Field: FieldIOLimit, Flag: "iolimit", None: "unlimited", Unit: UnitByteRate, Min: MinIOLimit, Max: MaxBytes, Default: "no limit", Example: "10M", Format: Format4,
		Doc: "A limit of disk throughput per second, in each direction."},
	{Field: FieldIOPSLimit, Flag: "iopslimit", None: "unlimited", Unit: UnitOpRate, Min: MinIOPSLimit, Max: MaxIOPSLimit, Default: "no limit", Example: "500", Format: Format4,
		Doc: "Disk reads in a second, and as many writes."},
	{Field: FieldUnlimitedCPU, Flag: "cpus unlimited", Format: Format4, Doc: "It may use more CPU time than is reserved for it."},
	{Field: FieldUnlimitedMemory, Flag: "ram unlimited", Format: Format4, Doc: "It may use more memory than is reserved for it."},
	{Field: FieldUnlimitedDisk, Flag: "diskspace unlimited", Format: Format4, Doc: "It may use more disk than is reserved for it. Not with the layout `image`."},
	{Field: "net.mac", Flag: "mac", Effect: EffectFixed, By: ByNetwork, Format: Format1, check: checkNetwork,
		Doc: "The Ethernet address of eth0. Left out, the cluster chooses one."},
	{Field: FieldNetwork, Flag: "network", By: ByNetwork, Format: Format4, check: checkNetwork,
		Doc: "The network of eth0."},
	{Field: FieldInterfaces, Flag: "netif", Arg: "ethN,KEY=VALUE,...", By: ByNetwork, Format: Format4, check: checkNetwork,
		Doc: "Its further interfaces, `eth1` to `eth7`."},
	{Field: FieldSearch, Flag: "searchdomain", Arg: "DOMAIN", None: "none", By: ByNetwork, Format: Format4, check: checkSearch,
		Doc: "Up to 6 DNS search domains."},
	{Field: FieldRoutes, Flag: "route", Arg: "PREFIX,via=ADDR[,dev=ethN]", None: "none", Example: "192.168.50.0/24,via=10.0.0.7", By: ByNetwork, Format: Format6, check: checkRoutes,
		Doc: "Further routes, each by a gateway on the link. One counts while its interface has a fixed address of that IP version."},
	{Field: FieldSecurityGroups, Flag: "security-group", Arg: "GROUP", None: "none", Kind: ParamSet, Example: "web ssh", By: ByNetwork, Format: Format6, check: checkSecurityGroups,
		Doc: "Up to 8 security groups. With any, its interfaces let in only what their rules allow."},
	{Field: FieldRate, Flag: "rate", None: "none", Unit: UnitBitRate, Min: MinRate, Max: MaxRate, Default: "no limit", Example: "100mbit", By: ByNetwork, Format: Format4,
		Doc: "The limit of each interface in each direction."},
	{Field: "privileged", Flag: "privileged", Effect: EffectFixed, Format: Format1,
		Doc: "It has no user namespace, so its root is root of the node. Needs an admin."},
	{Field: FieldOnBoot, Flag: "onboot", Format: Format1,
		Doc: "Start it again after its node has booted, if it was meant to run."},
	{Field: FieldRestart, Flag: "restart", Arg: "no|on-failure|always", None: "auto", By: ByMasters, Format: Format6, check: func(_ Param, s *Spec) error { return s.Restart.Validate() },
		Doc: "Start it again when its init ends: `no`, `on-failure` after a crash, or `always`, also after a poweroff inside. At most 5 times in a row. Without one, `on-failure` with high availability, and else `no`."},
	{Field: FieldBootOrder, Flag: "bootorder", Unit: UnitRank, Max: 1<<32 - 1, Example: "10", Format: Format4,
		Doc: "On its node, containers with a higher one start first. Usually 0."},
	{Field: FieldDescription, Flag: "description", Arg: "TEXT", By: ByMasters, Format: Format4, check: checkDescription,
		Doc: "A note of up to 1024 bytes."},
	{Field: FieldPostCopy, Flag: "postcopy", Arg: "allow|deny", Format: Format3,
		Doc: "A migration may switch to post-copy to keep the downtime short. If the source dies during post-copy, the container restarts from its disk."},
	{Field: FieldInit, Flag: "init", Arg: "COMMAND", Default: "/sbin/init", Effect: EffectNextStart, Format: Format1, check: checkInit,
		Doc: "The absolute path of process 1, and its arguments."},
	{Field: "init_system", Flag: "init-system", Arg: "systemd", None: "auto", Effect: EffectNextStart, Format: Format6, check: checkInitSystem,
		Doc: "What init is or starts, if that is not recognized: `systemd`."},
	{Field: FieldApplication, Flag: "application", Effect: EffectFixed, Format: Format6,
		Doc: "It runs the program of its template's OCI image instead of an init system."},
	{Field: FieldEntrypoint, Flag: "entrypoint", Arg: "WORD", None: "inherit", Effect: EffectNextStart, Format: Format6, check: ofApplication(checkArguments),
		Doc: "An application's program and first arguments, instead of the image's entrypoint and command. An empty word alone stands for none."},
	{Field: FieldCommand, Flag: "command", Arg: "WORD", None: "inherit", Effect: EffectNextStart, Format: Format6, check: ofApplication(checkArguments),
		Doc: "The words that follow an application's entrypoint, instead of the image's command."},
	{Field: FieldEnv, Flag: "env", Arg: "NAME[=VALUE]", Example: "TZ=UTC", Effect: EffectNextStart, Format: Format6, check: ofApplication(checkEnv),
		Doc: "Up to 32 KiB of an application's variables beside the image's, each as `NAME=VALUE`. Viewers get only the names."},
	{Field: "user", Flag: "user", Arg: "USER[:GROUP]", None: "inherit", Effect: EffectNextStart, Format: Format6, check: ofApplication(checkUser),
		Doc: "Who runs an application, by name or number, instead of the image's user."},
	{Field: "workdir", Flag: "workdir", Arg: "DIR", None: "inherit", Example: "/srv", Effect: EffectNextStart, Format: Format6, check: ofApplication(checkWorkDir),
		Doc: "The directory in which an application starts, instead of the image's."},
	{Field: "stop_signal", Flag: "stop-signal", Arg: "SIGNAL", None: "inherit", Example: "SIGINT", Format: Format6, check: ofApplication(checkStopSignal),
		Doc: "The signal that asks an application to end, instead of the image's or `SIGTERM`."},
	{Field: "storage", Flag: "storage", Effect: EffectFixed, Format: Format2, check: checkHA,
		Doc: "A shared storage for its root instead of the node's own disk, so that another node can start it. Only a migration changes it."},
	{Field: FieldHA, Flag: "ha", Format: Format2, check: checkHA,
		Doc: "Start it on another node when its own has died. Needs three masters, and shared storage or a replica with a limit of data loss."},
	{Field: FieldHAPriority, Flag: "ha-priority", Unit: UnitRank, Max: MaxHAPriority, Example: "10", By: ByMasters, Format: Format2,
		Doc: "At a failover, containers with a higher one start first. Usually 0."},
	{Field: FieldPool, Flag: "pool", None: "none", By: ByMasters, Format: Format2, check: checkRules,
		Doc: "Use only nodes whose label `pool` has this value. Without one, only nodes outside all pools."},
	{Field: FieldConstraints, Flag: "constraint", Arg: "KEY=VALUE|KEY!=VALUE", None: "none", Kind: ParamSet, Example: "disk=ssd rack!=r1", By: ByMasters, Format: Format2, check: checkRules,
		Doc: "Up to 16 conditions on its node's labels, `KEY=VALUE` or `KEY!=VALUE`, which must all hold."},
	{Field: FieldPrefer, Flag: "prefer", Arg: "KEY=VALUE|KEY!=VALUE", None: "none", Kind: ParamSet, Example: "disk=ssd rack!=r1", By: ByMasters, Format: Format6, check: checkRules,
		Doc: "Up to 16 conditions on its node's labels that need not hold. A node that meets more of them is chosen first."},
	{Field: FieldAffinity, Flag: "affinity", Arg: "GROUP[@LABEL]", None: "none", Kind: ParamSet, Example: "web web@rack", By: ByMasters, Format: Format2, check: checkRules,
		Doc: "Groups whose containers stay on one node, or with `GROUP@LABEL` in one failure domain: where the label has one value."},
	{Field: FieldAntiAffinity, Flag: "anti-affinity", Arg: "GROUP[@LABEL]", None: "none", Kind: ParamSet, Example: "db db@rack", By: ByMasters, Format: Format2, check: checkRules,
		Doc: "Groups of which no two containers share a node or failure domain."},
	{Field: FieldSpread, Flag: "spread", Arg: "GROUP[@LABEL]", None: "none", Kind: ParamSet, Example: "web web@rack", By: ByMasters, Format: Format2, check: checkRules,
		Doc: "Groups that are spread as evenly over nodes or failure domains as there is room."},
	{Field: FieldFullSandbox, Flag: "sandbox", Arg: "full|migratable", Default: "migratable", Effect: EffectNextStart, Format: Format4,
		Doc: "The guest may use sandboxing that cannot be checkpointed, so it moves only by restart."},
	{Field: FieldFallback, Flag: "fallback", Arg: "POLICY", None: "inherit", By: ByMasters, Format: Format4, check: func(_ Param, s *Spec) error { return s.Fallback.Validate() },
		Doc: "What an evacuation does if it cannot move live: `refuse` to begin, `leave` it running, `restart` it elsewhere, or `stop` it until the node returns. Without one, the job decides."},
	{Field: FieldHealthCheck, Flag: "health-check", Arg: "COMMAND|auto|none", None: "auto", By: ByMasters, Format: Format6, check: checkHealthCheck,
		Doc: "A shell command that runs as the guest's root before and after each move, and exits with 0 if the guest is healthy. " +
			"Without one, no unit of systemd may newly fail; `none` turns that off."},
	{Field: FieldHealthWait, Flag: "health-wait", Default: "30s, or 2m after a restart", By: ByMasters, Format: Format6, check: checkHealthWait,
		Doc: "How long the health check may keep failing after a move, from a second to 10 minutes."},
	{Field: FieldInodes, Flag: "allow-inode-change", Format: Format4,
		Doc: "Migrate it live although SQLite, Samba or a find depends on inode or device numbers. A database is then read-only until it is opened again."},
	{Field: FieldNoRebalance, Flag: "rebalance", Arg: "no|yes", Default: "yes", By: ByMasters, Format: Format5,
		Doc: "Neither rebalancing nor making room for others moves it. The evacuation of its node does."},
	{Field: FieldVolumes, Flag: "volume", Arg: "NAME,KEY=VALUE,...", Format: Format5, check: checkVolumes,
		Doc: "Up to 16 volumes beside its root, each with its own quota."},
	{Field: FieldBinds, Flag: "bind", Arg: "HOSTDIR:GUESTDIR[:ro][,shared][,idmap=no|RANGES]", Format: Format5, check: checkBinds,
		Doc: "Up to 16 mounted directories of the node, which pin it there unless other nodes share them. Needs an admin."},
	{Field: FieldDevices, Flag: "device", Arg: "tun|fuse|/dev/PATH", Kind: ParamSet, Example: "tun fuse /dev/ttyUSB0", Format: Format5, check: checkDevices,
		Doc: "Up to 16 devices: `tun`, `fuse`, or a path in the node's `/dev`, which needs an admin and pins it there."},
	{Field: FieldNesting, Flag: "nesting", Effect: EffectNextStart, Format: Format5, check: checkNesting,
		Doc: "It may run Docker or podman, unless it is privileged. While those run containers it moves only by restart."},
	{Field: FieldProtect, Flag: "protect", By: ByMasters, Format: Format5,
		Doc: "Refuse to destroy it, to restore its snapshots, and to delete or move its volumes."},
	{Field: FieldTags, Flag: "tag", Arg: "TAG", Kind: ParamSet, By: ByMasters, Format: Format5, check: checkTags,
		Doc: "Up to 32 words by which containers are selected, each of 1 to 63 letters, digits and `_-+.` signs."},
	{Field: FieldUserData, Flag: "user-data", Arg: "FILE", None: "none", Effect: EffectNextStart, By: ByCloudInit, Format: Format5, check: checkUserData, checkNew: checkCloudConfig,
		Doc: "Up to 32 KiB for the guest's cloud-init, beginning with a line such as `#cloud-config` or `#!`."},
	{Field: FieldReplica, Flag: "replica", Arg: "NODE|auto|none", None: "none", Example: "auto n2", Format: Format5, check: checkReplica,
		Doc: "The node that keeps a standby copy of its volumes, for short moves and for failover. With `auto` the cluster chooses."},
	{Field: FieldReplicaInterval, Flag: "replica-interval", Default: "30s", By: ByMasters, Format: Format5, check: checkReplicaTime,
		Doc: "How often the replica is brought up to date, from a second to a year."},
	{Field: FieldMaxDataLoss, Flag: "max-data-loss", Arg: "DURATION|none", None: "none", By: ByMasters, Format: Format5, check: checkReplicaTime,
		Doc: "How much of its latest writes an automatic failover to the replica may lose."},
})
