package cluster

import (
	"fmt"
	"strings"
	"time"
)

// ReplicaStatus is what the leader knows of a container's replica and of its kept copies.
type ReplicaStatus struct {
	Node string `json:"node,omitempty"`
	// Ready: the replica is complete, and has everything that was written more than Age ago.
	Ready bool          `json:"ready"`
	Age   time.Duration `json:"age,omitempty"` // 0: not known
	// Stale: it is older than its interval explains, or than the container may lose.
	Stale   bool         `json:"stale,omitempty"`
	Problem string       `json:"problem,omitempty"`
	Fault   ReplicaFault `json:"fault,omitempty"` // the kind of Problem
	// Rounds and Last are the owner's: see [SentReplica].
	Rounds uint64       `json:"rounds,omitempty"`
	Last   ReplicaRound `json:"last,omitzero"`
	Kept   []KeptStatus `json:"kept,omitempty"`
}

// ReplicaFault says why a replica is not kept current.
type ReplicaFault string

// The faults of a replica.
const (
	ReplicaUnplaced    ReplicaFault = "unplaced"
	ReplicaNodeRemoved ReplicaFault = "node-removed"
	ReplicaNodeSilent  ReplicaFault = "node-silent"
	ReplicaOldAgent    ReplicaFault = "old-agent"
	ReplicaDiskFull    ReplicaFault = "disk-full"
	ReplicaFailing     ReplicaFault = "failing"
	ReplicaFilling     ReplicaFault = "filling" // no round has made it whole yet
)

// KeptStatus is a kept copy with its place.
type KeptStatus struct {
	KeptCopy
	Path string `json:"path,omitempty"` // empty: its node has not set it aside, or has not reported
}

// Where describes the place for people.
func (k KeptStatus) Where() string {
	switch {
	case k.Path != "":
		return k.Node + ":" + k.Path
	case k.Standby:
		return k.Node + ", among its replicas"
	}
	return k.Node + ", not set aside yet"
}

// The sources of a [FailoverPlan].
const (
	FromStorage = "storage"
	FromReplica = "replica"
)

// FailoverPlan says how a container of a dead node goes on.
type FailoverPlan struct {
	CTID   string `json:"ctid"`
	From   string `json:"from"`
	To     string `json:"to"`
	Source string `json:"source"`         // [FromStorage], [FromBackup], or [FromReplica] for any copy on a node
	Copy   string `json:"copy,omitempty"` // its [ContainerCopy.ID]
	// Age is that of the data now, and Loss for how long the container can have written since. Negative: not known.
	Age  time.Duration `json:"age"`
	Loss time.Duration `json:"loss"`
	// Unfenced says why nothing stops the old copy. The operator must then confirm that its host is off.
	Unfenced string `json:"unfenced,omitempty"`
	// Warnings name what does not come along.
	Warnings []string `json:"warnings,omitempty"`

	WarningDiagnostics []Diagnostic `json:"warning_diagnostics,omitempty"`
}

// Data describes what the container goes on with.
func (p FailoverPlan) Data() string {
	what := "a replica"
	if p.Copy != "" && !strings.HasPrefix(p.Copy, FromReplica) {
		what = "a copy (" + p.Copy + ")"
	}
	switch {
	case p.Source == FromStorage:
		return "its files on shared storage"
	case p.Loss < 0:
		return what + " of unknown age"
	}
	return fmt.Sprintf("%s that lacks at most %v of writes", what, (p.Loss + time.Second - 1).Truncate(time.Second))
}
