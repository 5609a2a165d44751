package cluster

// Inventory is the part of an agent's report that the masters cannot know from their own records.
type Inventory struct {
	// Records describe each copy that the node's directive does not give it, and each whose root is missing.
	Records []CopyRecord `json:"records,omitempty"`
	// Lacks names the containers of its directive, by their epochs there, that it neither has nor is about to make.
	Lacks []CopyName `json:"lacks,omitempty"`
	// Down has the [Container.RunGen] of each order to stop that the node could not record, although the container does not run.
	Down map[string]uint64 `json:"down,omitempty"`
}

// CopyRole says in which form a node has a copy.
type CopyRole string

// The roles of a [CopyRecord].
const (
	HeldAsContainer CopyRole = "container"
	HeldAsReplica   CopyRole = "replica"
	HeldAsKept      CopyRole = "kept"
	HeldWithoutRoot CopyRole = "rootless" // its disk may only be late
	HeldInPart      CopyRole = "partial"  // a stopped container lacks the files of some volumes
	HeldArriving    CopyRole = "arriving" // a migration that the masters do not speak of is bringing it
)

// CopyRecord is what a node has stored about one of its copies.
type CopyRecord struct {
	CopyName
	Role CopyRole `json:"role"`
	// Container describes the files; nil if the record is lost. Cut: it lacks [Spec.UserData], for which the report had no room.
	Container *Container `json:"container,omitempty"`
	Cut       bool       `json:"cut,omitempty"`
	// Runs: one without a root still has processes.
	Runs bool `json:"runs,omitempty"`
	// Of a kept copy: the volumes that are there beside the root, and why it is not whole.
	Volumes []string `json:"volumes,omitempty"`
	Damage  string   `json:"damage,omitempty"`
	// Overtaken: another node has claimed its files on shared storage since.
	Overtaken bool `json:"overtaken,omitempty"`
	// Lost are the volumes whose files a partial copy lacks. The root's name is empty.
	Lost []string `json:"lost,omitempty"`
	// Unlisted are the paths of the volumes that a partial copy has, and its record lacks.
	Unlisted []string `json:"unlisted,omitempty"`
}

// StorageDirectory has a container's files on a shared storage.
type StorageDirectory struct {
	CTID string `json:"ctid"`
	Path string `json:"path"`
	// SetAside: it was in the way of a later one.
	SetAside bool `json:"set_aside,omitempty"`
	// The rest is read only on request. Node and Epoch are of the last claim, and Container is the record that its node has left there.
	HasRoot   bool       `json:"has_root,omitempty"`
	Volumes   []string   `json:"volumes,omitempty"`
	Node      string     `json:"node,omitempty"`
	Epoch     Epoch      `json:"epoch,omitempty"`
	Container *Container `json:"container,omitempty"`
	// FormerRoots are the paths of roots that a rollback or rebuild has replaced. HalfSwapped is that of one whose successor is not in place yet.
	FormerRoots []string `json:"former_roots,omitempty"`
	HalfSwapped string   `json:"half_swapped,omitempty"`
}
