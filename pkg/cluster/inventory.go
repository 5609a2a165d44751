package cluster

// Inventory is the part of an agent's report that the masters cannot know from their own records.
type Inventory struct {
	// Records describe each copy that the node's directive does not give it, and each whose root is missing.
	Records []CopyRecord `json:"records,omitempty"`
	// Lacks names the containers of its directive, by their epochs there, that it neither has nor is about to make.
	Lacks []CopyName `json:"lacks,omitempty"`
}

// CopyRole says in which form a node has a copy.
type CopyRole string

// The roles of a [CopyRecord].
const (
	HeldAsContainer CopyRole = "container"
	HeldAsReplica   CopyRole = "replica"
	HeldAsKept      CopyRole = "kept"
	HeldWithoutRoot CopyRole = "rootless" // its disk may only be late
	HeldOnStorage   CopyRole = "storage"  // files on shared storage that were in the way of a new container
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
	// Path is that of a copy on shared storage.
	Path string `json:"path,omitempty"`
}
