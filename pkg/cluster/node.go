package cluster

import "time"

// NodeState is what the leader concludes about a host from its session. Only transitions are stored.
type NodeState string

// The states of a node.
const (
	NodeOnline  NodeState = "online"  // it renews its lease
	NodeUnknown NodeState = "unknown" // silent, but its lease may still run
	NodeOffline NodeState = "offline" // its lease is over
)

// Features are what a host can do, as its agent probed it at start. Compared before a migration.
type Features struct {
	Kernel      string   `json:"kernel"`
	CRIU        string   `json:"criu"`         // version; empty: no usable CRIU
	CRIUVersion int      `json:"criu_version"` // 40201 for 4.2.1
	Cgroup      string   `json:"cgroup"`       // v1, hybrid or v2
	Arch        string   `json:"arch"`
	CPUFlags    []string `json:"cpu_flags,omitempty"`
	Transfer    []int32  `json:"transfer"` // versions of the transfer protocol
	// NotLive is why no container can be moved live from here or to here; empty: nothing is known. CRIU is empty, too, if it says something.
	NotLive string `json:"not_live,omitempty"`
	// XSaveSize is the size of the CPU's register state in bytes; 0: not reported. Since [Format4].
	XSaveSize uint32 `json:"xsave_size,omitempty"`
	// CPUID has the words of CPUID that announce instructions, as LEAF.SUBLEAF.REGISTER with the leaf in hex, and beside them xcr0, the kernel's hwcap2,
	// and avx10 with a bit for each version. Bits that only some cores have are under WORD.some. Nil: CPUFlags are compared. Since [Format6].
	CPUID map[string]uint32 `json:"cpuid,omitempty"`
	// Format is the newest store format whose parameters the agent applies; 0: one before [Format4], from which on these four are stored.
	Format  int    `json:"format,omitempty"`
	CPUs    string `json:"cpus,omitempty"`     // that containers can run on, as 0-3,8
	Quota   string `json:"quota,omitempty"`    // what limits a directory: project or qgroup; empty: nothing
	NoImage string `json:"no_image,omitempty"` // why it cannot hold the image layout
}

// NodeInfo is what an agent says about its host when its session begins.
type NodeInfo struct {
	Address  string    `json:"address"` // host:port of its node-to-node server
	Capacity Resources `json:"capacity"`
	Version  string    `json:"version"`
	Features Features  `json:"features"`
	// Certificate is how the node stands with its certificate.
	Certificate CertificateInfo `json:"certificate,omitzero"`
	Storage     []Storage       `json:"storage,omitempty"` // shared with other hosts
	Net         NodeNet         `json:"net,omitzero"`
	// Paths says what it has of the directories and devices that containers need. Since [Format6].
	Paths []HostPath `json:"paths,omitempty"`
	// Tasks: the agent carries out a container's [Task] and keeps its snapshots. Since [Format4].
	Tasks bool `json:"tasks,omitempty"`
	// Repositories are the restic repositories that it can use, sorted. Since [Format5].
	Repositories []string `json:"repositories,omitempty"`
	// Replicas: the agent follows [ReplicaOrders]. Since [Format5].
	Replicas bool `json:"replicas,omitempty"`
	// Twins is empty if its agent or CRIU knows no stand-by restore. Since [Format6].
	Twins TwinsPolicy `json:"twins,omitempty"`
	// FoldsNames: its disk treats different names as one file, so it takes no containers. Since [Format6].
	FoldsNames bool `json:"folds_names,omitempty"`
}

// TwinsPolicy says which pre-copies from a node are stand-by restores, unless [Migration.Twins] says.
type TwinsPolicy string

// The policies.
const (
	TwinsNever  TwinsPolicy = "never"
	TwinsAuto   TwinsPolicy = "auto" // those that it pays for
	TwinsAlways TwinsPolicy = "always"
)

// Node is the record of one host.
type Node struct {
	Name         string    `json:"name"`
	State        NodeState `json:"state"`
	Cordoned     bool      `json:"cordoned,omitempty"`
	CordonReason string    `json:"cordon_reason,omitempty"`
	// Labels are what the operator says of the host (rack=r1, pool=db); containers' [Rules] are about them.
	Labels      map[string]string `json:"labels,omitempty"`
	BootID      string            `json:"boot_id"`
	AgentStarts uint64            `json:"agent_starts"`
	Info        NodeInfo          `json:"info"`
	// Parked: the node's containers run on without a lease, since it was shut down in order or fail-over is disarmed. Nothing that it has
	// is started elsewhere.
	Parked  bool      `json:"parked,omitempty"`
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`
	// Maintenance is stored from [Format4] on.
	Maintenance NodeMaintenance `json:"maintenance,omitzero"`
}

// NodeLive is what only the leader's memory knows of a node.
type NodeLive struct {
	LastReport time.Time     `json:"last_report"`
	LeaseLeft  time.Duration `json:"lease_left"`
	Usage      Usage         `json:"usage"`
	Running    int           `json:"running"` // containers that run there by its last report
	Host       HostNow       `json:"host"`
	Load       *Load         `json:"load,omitempty"` // of all that runs there; absent: not known yet
	Used       *HostUsage    `json:"used,omitempty"` // absent: the agent does not measure its host
	// Copies are what the node reported to hold, dead copies included: how an operator sees that a container exists once.
	Copies []CopyInfo `json:"copies,omitempty"`
	// Silent: it does not report, so its figures are not known, and are zero here.
	Silent bool `json:"silent,omitempty"`
	// NoOrders says why the leader cannot send it its orders, and so does not renew its lease.
	NoOrders string `json:"no_orders,omitempty"`
}

// CopyInfo names one copy of a container on one node.
type CopyInfo struct {
	CTID  string    `json:"ctid"`
	Epoch Epoch     `json:"epoch"`
	State CopyState `json:"state"`
	Pid   int       `json:"pid,omitempty"`
	Error string    `json:"error,omitempty"`
}

// Template is a root file system that containers are made from. The nodes hold the content, named by its digest.
type Template struct {
	Name    string    `json:"name"`
	Digest  string    `json:"digest"` // blake3, hex
	Size    uint64    `json:"size"`   // bytes of the tar
	Created time.Time `json:"created"`
	// Importer is the highest role that has imported it; empty if that was before [Format5]. No privileged container is made from an operator's.
	Importer Role `json:"importer,omitempty"`
	// FileBytes is what its files take when they are unpacked; 0 if it was imported before [Format6].
	FileBytes uint64 `json:"file_bytes,omitempty"`
	// Image is nil unless it was made from an OCI image, since [Format6].
	Image *Image `json:"image,omitempty"`
}

// Operation remembers how the mutation with a key ended.
type Operation struct {
	Key     string    `json:"key"`
	Method  string    `json:"method"`
	Hash    string    `json:"hash"`              // of the request without its key
	Object  string    `json:"object"`            // CTID, node, template or migration id that it made or changed
	RunGen  uint64    `json:"run_gen,omitempty"` // of a container's start or stop: the order that it made, or that stood already
	Created time.Time `json:"created"`
	Audit   string    `json:"audit,omitempty"`    // mark of its record in the audit log, see pkg/audit
	By      string    `json:"by,omitempty"`       // the caller; from Format4 on
	Action  string    `json:"action,omitempty"`   // of a request that has one; from Format6 on
	Task    uint64    `json:"task,omitempty"`     // ID of the container's task that it has opened; from Format6 on
	SpecGen uint64    `json:"spec_gen,omitempty"` // of a change that the node may yet refuse; from Format6 on
}

// Opened tells whether the operation has opened this task of its container.
func (o Operation) Opened(t Task) bool {
	return t.ID != 0 && (t.ID == o.Task || t.Began.Equal(o.Created))
}
