package cluster

import (
	"time"
)

// The kinds of a [ContainerCopy], beside [FromStorage], [FromReplica] and [FromBackup].
const (
	FromOwner    = "owner"    // the container itself
	FromRetained = "retained" // see [Replica.Retained]
	FromKept     = "kept"     // see [KeptCopy]
	FromSource   = "source"   // what a migration has left on its source
	FromFound    = "found"    // a node has it as a container, and the records do not say so
	FromVolume   = "volume"   // one volume only: see [GivenVolume]
)

// ContainerCopies is all that is known to exist of a container.
type ContainerCopies struct {
	CTID     string          `json:"ctid"`
	Name     string          `json:"name,omitempty"`
	Copies   []ContainerCopy `json:"copies"`
	Warnings []string        `json:"warnings,omitempty"` // why the list may not be complete
}

// ContainerCopy is one copy of a container's files.
type ContainerCopy struct {
	ID    string `json:"id"` // KIND:PLACE, by which a failover chooses it
	Kind  string `json:"kind"`
	Node  string `json:"node,omitempty"`
	Place string `json:"place,omitempty"` // a directory on Node, a shared storage or a repository
	// Age: it has all that was written more than so long ago. Negative: not known.
	Age     time.Duration `json:"age"`
	Volumes []string      `json:"volumes,omitempty"` // that it has beside the root
	Missing []string      `json:"missing,omitempty"` // the container's volumes that it lacks
	Notes   []string      `json:"notes,omitempty"`
	Problem string        `json:"problem,omitempty"` // why the container cannot go on from it now
}

// GivenVolume has moved to another container. The giver's replica keeps it until the receiver's has it. Store format 6.
type GivenVolume struct {
	Volume Volume    `json:"volume"` // detached
	To     string    `json:"to"`     // a CTID
	As     string    `json:"as"`     // its name there
	At     time.Time `json:"at"`
	// Lost: the receiver has gone on without it, so only an operator gives it up.
	Lost bool `json:"lost,omitempty"`
}

// Condemns tells whether a copy with this CTID is of the container that was destroyed.
func (g Gone) Condemns(e Epoch) bool { return max(g.FirstEpoch, 1) <= e && e <= g.Epoch }

// Spares tells whether a node's record is of another container than the one that was destroyed.
func (g Gone) Spares(rec CopyRecord) bool {
	return !g.Created.IsZero() && rec.Container != nil && !rec.Container.Created.Equal(g.Created)
}
