package cluster

import (
	"cmp"
	"slices"
	"time"
)

const (
	// ReplicaAuto in [Spec.Replica] leaves the choice of the node to the masters.
	ReplicaAuto = "auto"
	// DefaultReplicaInterval is the time from the start of one round of replication to the next.
	DefaultReplicaInterval = 30 * time.Second
)

// ReplicaEvery is the interval that is in force.
func (s Spec) ReplicaEvery() time.Duration { return cmp.Or(s.ReplicaInterval, DefaultReplicaInterval) }

// Replica says which other nodes have a standby copy of a container's volumes. Store format 5.
type Replica struct {
	// Node has the replica that the owner keeps current.
	Node string `json:"node,omitempty"`
	// Temporary: it was made for an evacuation, and not for [Spec.Replica].
	Temporary bool `json:"temporary,omitempty"`
	// Retained is an evacuated node whose former copy shortens the way back. That copy gets no rounds.
	Retained string `json:"retained,omitempty"`
	// Since is the first epoch of the container's present files. A replica of an earlier epoch has another history, and is never started.
	Since Epoch `json:"since,omitempty"`
	// Promote: the owner has yet to turn its replica into the container.
	Promote bool `json:"promote,omitempty"`
}

// On tells whether a node is to have a standby copy.
func (r Replica) On(node string) bool { return node != "" && (r.Node == node || r.Retained == node) }

// KeptCopy names a copy that may be newer than the files from which the container went on elsewhere. It is never started, and only an
// operator removes it. Store format 5.
type KeptCopy struct {
	Node  string    `json:"node"`
	Epoch Epoch     `json:"epoch"` // the highest that the copy can have
	At    time.Time `json:"at"`    // when the container was taken from it
	Drop  bool      `json:"drop,omitempty"`
}

// Keep protects the copy on a node. Call it before the epoch is raised.
func (c *Container) Keep(node string, now time.Time) {
	c.Kept = append(slices.Clip(c.Kept), KeptCopy{Node: node, Epoch: c.Epoch, At: now})
}

// Keeps tells whether a copy must be set aside instead of being discarded.
func (c Container) Keeps(node string, epoch Epoch) bool {
	return slices.ContainsFunc(c.Kept, func(k KeptCopy) bool { return k.Node == node && epoch <= k.Epoch && !k.Drop })
}

// ReplicaStatus is what the leader knows of a container's replica.
type ReplicaStatus struct {
	Node string `json:"node,omitempty"`
	// Ready: the replica is complete, and has everything that was written more than Age ago.
	Ready bool          `json:"ready"`
	Age   time.Duration `json:"age,omitempty"`
	// Stale: it is older than its interval explains, or than the container may lose.
	Stale   bool   `json:"stale,omitempty"`
	Problem string `json:"problem,omitempty"`
}
