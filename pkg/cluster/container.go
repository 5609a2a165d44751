package cluster

import "time"

// Epoch is the fencing token of a container: it goes up by one whenever the right to run it changes hands (start of its life,
// commit and abort of a migration, fail-over). Container.Node together with Container.Epoch says who may run it.
type Epoch uint64

// RunState is what the operator wants of a container.
type RunState string

// The run states that an operator can want.
const (
	WantStopped RunState = "stopped"
	WantRunning RunState = "running"
)

// ContainerState is what the cluster knows of a container, from its owner's reports.
type ContainerState string

// The states of a container.
const (
	ContainerCreating   ContainerState = "creating"   // placed; the node is unpacking the template
	ContainerStopped    ContainerState = "stopped"    // complete on its node, no process
	ContainerRunning    ContainerState = "running"    // its init runs
	ContainerDestroying ContainerState = "destroying" // the node is removing it; the record goes with the last file
	ContainerFailed     ContainerState = "failed"     // it could not be created; only destroy is possible
)

// Network is how a container is attached. Bridge, MAC, Addresses, Gateway and Name are about eth0.
type Network struct {
	Bridge     string   `json:"bridge,omitempty"`     // empty: the node's default bridge
	MAC        string   `json:"mac,omitempty"`        // fixed for the container's life
	Addresses  []string `json:"addresses,omitempty"`  // CIDR, or [AddressDHCP]
	Gateway    string   `json:"gateway,omitempty"`    // empty: the node's default
	Nameserver []string `json:"nameserver,omitempty"` // written to resolv.conf; empty: the node's default

	// The following are stored from [Format4] on.
	Name       string      `json:"network,omitempty"`    // of eth0's [NetworkDef]; empty: Bridge
	Search     []string    `json:"search,omitempty"`     // DNS search domains
	Rate       uint64      `json:"rate,omitempty"`       // bits per second, of each interface in each direction; 0: no limit
	Interfaces []Interface `json:"interfaces,omitempty"` // beside eth0

	Routes []string `json:"routes,omitempty"` // as [ParseRoute] reads them; stored from [Format6] on

	SecurityGroups []string `json:"security_groups,omitempty"` // names of [SecurityGroup]s; stored from [Format6] on
}

// Spec is what the operator asked for. The leader checks it with [Spec.Validate] before it is stored.
// Each field has a row in [Params] with its meaning, unit, range, default and store format.
type Spec struct {
	Template         string        `json:"template"`
	Hostname         string        `json:"hostname,omitempty"`
	Resources        Resources     `json:"resources"`
	MemoryGuarantee  uint64        `json:"ram_guarantee,omitempty"`
	SwapBytes        uint64        `json:"swap_bytes,omitempty"`
	CPUUnits         uint64        `json:"cpuunits,omitempty"`
	CPULimit         uint64        `json:"cpulimit,omitempty"`
	NumProc          uint64        `json:"numproc,omitempty"`
	Net              Network       `json:"net"`
	Privileged       bool          `json:"privileged,omitempty"`
	OnBoot           bool          `json:"onboot"`
	PostCopy         bool          `json:"postcopy,omitempty"`
	Init             []string      `json:"init,omitempty"`
	Storage          string        `json:"storage,omitempty"`
	HA               bool          `json:"ha,omitempty"`
	Restart          RestartPolicy `json:"restart,omitempty"`
	HAPriority       int           `json:"ha_priority,omitempty"`
	Rules            Rules         `json:"rules,omitzero"`
	BootOrder        uint64        `json:"bootorder,omitempty"`
	Description      string        `json:"description,omitempty"`
	Layout           Layout        `json:"layout,omitempty"`
	DiskInodes       uint64        `json:"diskinodes,omitempty"`
	CPUMask          string        `json:"cpumask,omitempty"`
	IOPrio           *int          `json:"ioprio,omitempty"`
	IOLimit          uint64        `json:"iolimit,omitempty"`
	IOPSLimit        uint64        `json:"iopslimit,omitempty"`
	Unlimited        Unlimited     `json:"unlimited,omitzero"`
	AllowInodeChange bool          `json:"allow_inode_change,omitempty"`
	FullSandbox      bool          `json:"full_sandbox,omitempty"`
	Fallback         Fallback      `json:"fallback,omitempty"`
	HealthCheck      string        `json:"health_check,omitempty"`
	HealthWait       time.Duration `json:"health_wait,omitempty"`
	NoRebalance      bool          `json:"no_rebalance,omitempty"`
	Volumes          []Volume      `json:"volumes,omitempty"`
	Binds            []Bind        `json:"binds,omitempty"`
	Devices          []string      `json:"devices,omitempty"`
	Nesting          bool          `json:"nesting,omitempty"`
	Protect          bool          `json:"protect,omitempty"`
	Tags             []string      `json:"tags,omitempty"`
	UserData         string        `json:"user_data,omitempty"`
	Replica          string        `json:"replica,omitempty"`
	ReplicaInterval  time.Duration `json:"replica_interval,omitempty"`
	MaxDataLoss      time.Duration `json:"max_data_loss,omitempty"`
	InitSystem       string        `json:"init_system,omitempty"`
	Application      bool          `json:"application,omitempty"`
	Entrypoint       []string      `json:"entrypoint,omitempty"`
	Command          []string      `json:"command,omitempty"`
	Env              []string      `json:"env,omitempty"`
	User             string        `json:"user,omitempty"`
	WorkDir          string        `json:"workdir,omitempty"`
	StopSignal       string        `json:"stop_signal,omitempty"`
}

// Container is the record of one container.
type Container struct {
	CTID    string         `json:"ctid"` // decimal digits, unique for ever in this cluster's life
	Name    string         `json:"name,omitempty"`
	Node    string         `json:"node"`
	Epoch   Epoch          `json:"epoch"`
	Spec    Spec           `json:"spec"`
	SpecGen uint64         `json:"spec_gen"` // goes up with each change of Spec
	Want    RunState       `json:"want"`
	RunGen  uint64         `json:"run_gen"` // goes up with each start and stop order: an agent carries each out once
	Force   bool           `json:"force,omitempty"`
	Reboot  bool           `json:"reboot,omitempty"` // the stop order is that of a restart: a start follows it. Store format 6
	State   ContainerState `json:"state"`
	Reason  string         `json:"reason,omitempty"`  // why the last order failed, for people
	Failed  uint64         `json:"failed,omitempty"`  // the RunGen that failed, 0 if none
	Digest  string         `json:"digest,omitempty"`  // of the template it was made from
	IDBase  uint32         `json:"id_base,omitempty"` // host id of the container's root; 0: privileged
	// StopTimeout is how long init may take after the stop order before it is killed.
	StopTimeout time.Duration `json:"stop_timeout,omitempty"`
	Migration   string        `json:"migration,omitempty"` // the open migration: also the lock against a second operation
	// Adopt: the record was restored from before the present state of the hosts. Nobody acts on it until the leader has found out from
	// their reports where the container really is.
	Adopt bool `json:"adopt,omitempty"`
	// BootID is the boot of its node in which the container was last ordered to run; another boot of that node means that it is down.
	BootID string `json:"boot_id,omitempty"`
	// DiskBefore is set while the node changes the root file system. The spec gets these values back if that fails. Store format 4.
	DiskBefore *Disk `json:"disk_before,omitempty"`
	// AttachmentsBefore is the same for volumes, bind mounts and devices. Store format 5.
	AttachmentsBefore *Attachments `json:"attachments_before,omitempty"`
	// Directories are the identities of its shared bind mounts' sources, which each start checks. Store format 6.
	Directories []HostPath `json:"directories,omitempty"`
	// Counters are those of the nodes that it has left, and OOMKills is the count over all nodes. Store format 4.
	Counters *Counters `json:"counters,omitempty"`
	OOMKills uint64    `json:"oom_kills,omitempty"`
	// HAPending: HA was switched on, and its node has not confirmed yet that it stops the container when its lease ends.
	// Until then it is started nowhere else.
	HAPending bool      `json:"ha_pending,omitempty"`
	Failover  Failover  `json:"failover,omitzero"`
	Created   time.Time `json:"created"`
	Changed   time.Time `json:"changed"`

	// Store format 4.
	Task      Task           `json:"task,omitzero"`
	Snapshots []Snapshot     `json:"snapshots,omitempty"` // oldest first
	Suspended Snapshot       `json:"suspended,omitzero"`  // the processes that its next start resumes
	Backups   BackupSchedule `json:"backups,omitzero"`

	// LastBackup is its newest backup in a repository, or the one that it was made from. BackupFailure is the latest. Store format 5.
	LastBackup    BackupRef     `json:"last_backup,omitzero"`
	BackupFailure BackupFailure `json:"backup_failure,omitzero"`
	// LastRestore is its latest restore from a repository, once another task has followed it: often a backup that was due. Store format 5.
	LastRestore *Task `json:"last_restore,omitempty"`
	// Displaced is the task in doubt that a recovery from a backup has followed. It is the latest again if that fails. Since [Format6].
	Displaced *Task `json:"displaced,omitempty"`

	// Omitted says which attributes its files did not get when it was made, since its storage cannot hold them. Store format 5.
	Omitted string `json:"omitted,omitempty"`
	// Uncarried keeps unattended moves from freezing it again. Store format 5.
	Uncarried Uncarried `json:"uncarried,omitzero"`
	// Unhealthy stays until a later migration finds it healthy, or its check is set again. Store format 6.
	Unhealthy Unhealthy `json:"unhealthy,omitzero"`
	// Warning is its node's, about a start or stop that has succeeded. Store format 5.
	Warning Warning `json:"warning,omitzero"`

	// Store format 5.
	Replica Replica    `json:"replica,omitzero"`
	Kept    []KeptCopy `json:"kept,omitempty"`
	// KeepBelow: a copy of an earlier epoch is kept wherever it turns up, even if Kept does not name its node.
	KeepBelow Epoch `json:"keep_below,omitempty"`

	// FirstEpoch: a copy of an earlier epoch is of another container with this CTID, which nobody has destroyed. Store format 6, like the rest.
	FirstEpoch Epoch `json:"first_epoch,omitempty"`
	// Missing: its node reports, and lacks its root. The node does not start it until the masters have seen the files again.
	Missing bool          `json:"missing,omitempty"`
	Given   []GivenVolume `json:"given,omitempty"`
	Adopted Lineage       `json:"adopted,omitzero"`
	// Untraced goes with Missing: a restore or an adoption has found no sign of where it was last, so it may run on an unknown host.
	Untraced bool `json:"untraced,omitempty"`
	// ScheduleUnknown: its record was made from a node's, which has no backup schedule. No backup expires until the operator has chosen one.
	ScheduleUnknown bool `json:"schedule_unknown,omitempty"`
	// Unlisted are the tasks of which restored masters have not learnt. Their snapshots are not removed.
	Unlisted TaskRange `json:"unlisted,omitzero"`
	// StopPending is the RunGen of a stop that was ordered during a start, until the node has carried it out. State says "stopped" even
	// before. Since [Format6].
	StopPending uint64 `json:"stop_pending,omitempty"`
	// Restarts has its crashes, and the state of its restart policy. Since [Format6].
	Restarts Restarts `json:"restarts,omitzero"`
	// Diagnostic is that of Reason. Since [Format6].
	Diagnostic Diagnostic `json:"diagnostic,omitzero"`
	// Image is its template's, while an application container is being created. From then on its root has it. Since [Format6].
	Image *Image `json:"image,omitempty"`
}

// IDRange is how many user and group ids each container has.
const IDRange = 65536

// CopyState is what an agent says of one copy that it holds.
type CopyState string

// The states of a copy.
const (
	CopyCreating CopyState = "creating"
	CopyStopped  CopyState = "stopped"
	CopyRunning  CopyState = "running"
	CopyFrozen   CopyState = "frozen"   // the source of a migration from freeze to its verdict
	CopyStaged   CopyState = "staged"   // the target of a migration before its release
	CopyRetired  CopyState = "retired"  // the dead copy that a migration left: kept frozen or on disk until its discard
	CopyFailed   CopyState = "failed"   // could not be made
	CopyDeclined CopyState = "declined" // an order was refused: CopyReport.error says why
)

// Resources are amounts that a node has and a container is promised.
type Resources struct {
	CPUMilli    uint64 `json:"cpu_milli"` // thousandths of a CPU
	MemoryBytes uint64 `json:"memory_bytes"`
	DiskBytes   uint64 `json:"disk_bytes"`
}

// Add returns the sum.
func (r Resources) Add(o Resources) Resources {
	return Resources{r.CPUMilli + o.CPUMilli, r.MemoryBytes + o.MemoryBytes, r.DiskBytes + o.DiskBytes}
}

// Sub returns the difference, each part at least 0.
func (r Resources) Sub(o Resources) Resources {
	sub := func(a, b uint64) uint64 { return a - min(a, b) }
	return Resources{sub(r.CPUMilli, o.CPUMilli), sub(r.MemoryBytes, o.MemoryBytes), sub(r.DiskBytes, o.DiskBytes)}
}

// Usage is what a container or a host uses at a moment.
type Usage struct {
	CPUNanos    uint64 `json:"cpu_ns"` // since start
	MemoryBytes uint64 `json:"memory_bytes"`
	DiskBytes   uint64 `json:"disk_bytes"`
	Pids        uint64 `json:"pids"`
	NetRxBytes  uint64 `json:"net_rx_bytes"`
	NetTxBytes  uint64 `json:"net_tx_bytes"`
	ReadBytes   uint64 `json:"read_bytes"` // from disks, since start
	WriteBytes  uint64 `json:"write_bytes"`
	AnonBytes   uint64 `json:"anon_bytes,omitempty"` // the part of MemoryBytes that only swap can free
	// Counters outlast restarts and moves. nil: the agent keeps none.
	Counters *Counters `json:"counters,omitempty"`
	// Network is nil unless the guest has leases or lacks something.
	Network *GuestNetwork `json:"network,omitempty"`
	// Dropped is nil unless the container has security groups.
	Dropped *FirewallDrops `json:"dropped,omitempty"`
}
