package cluster

import (
	"slices"
	"time"
)

// ReplicaOrders is the part of a directive that is about replicas and kept copies. An agent leaves alone what no order names.
type ReplicaOrders struct {
	// Send is about containers that the node owns.
	Send []ReplicaSend `json:"send,omitempty"`
	// Hold lists the containers whose owners may send rounds to the node.
	Hold []Container `json:"hold,omitempty"`
	// Drop names replicas to remove, by the epoch that was reported.
	Drop []CopyName `json:"drop,omitempty"`
	// Keep names copies to kill and set aside. They are then reported as [ReplicaReports.Kept], and no longer as copies.
	Keep []CopyName `json:"keep,omitempty"`
	// DropKept names kept copies to remove.
	DropKept []CopyName `json:"drop_kept,omitempty"`
}

// CopyName names one copy on a node.
type CopyName struct {
	CTID  string `json:"ctid"`
	Epoch Epoch  `json:"epoch"`
}

// ReplicaSend has an owner keep a replica current.
type ReplicaSend struct {
	CTID    string `json:"ctid"`
	Node    string `json:"node"`
	Address string `json:"address"` // of that node's agent
	// Initial: the node has no complete replica yet. An agent makes only a few such copies at a time.
	Initial bool `json:"initial,omitempty"`
}

// ReplicaReports is the part of an agent's report that is about replicas and kept copies.
type ReplicaReports struct {
	Held []HeldReplica `json:"held,omitempty"`
	Sent []SentReplica `json:"sent,omitempty"`
	Kept []KeptReport  `json:"kept,omitempty"`
}

// HeldReplica is a standby copy on the reporting node. Its epoch is the container's at the last complete round.
type HeldReplica struct {
	CopyName
	// Complete: it is the whole container as of one instant, or can be rolled back to that.
	Complete bool `json:"complete,omitempty"`
	// Age is at least the time from that instant to the report. Negative: it is not known.
	Age time.Duration `json:"age,omitempty"`
	// Volumes are those that it has beside the root.
	Volumes []string `json:"volumes,omitempty"`
	Error   string   `json:"error,omitempty"` // why the last round failed here
	// Damage says what else than a round has changed it since that instant. Only an operator who names it starts it then.
	Damage string `json:"damage,omitempty"`
	// Origin is that of its root. Agents before [Format6] do not tell.
	Origin Origin `json:"origin,omitzero"`
}

// Of tells whether the replica is an earlier state of c's present files.
func (h HeldReplica) Of(c Container) bool {
	return h.Complete && h.Damage == "" && h.Epoch >= c.Replica.Since && h.Epoch <= c.Epoch
}

// Lacks lists the volumes of a spec that the replica does not have.
func (h HeldReplica) Lacks(s Spec) (names []string) {
	for _, v := range s.Volumes {
		if !slices.Contains(h.Volumes, v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}

// SentReplica is an owner's account of its rounds.
type SentReplica struct {
	CTID   string       `json:"ctid"`
	Node   string       `json:"node"`
	Rounds uint64       `json:"rounds,omitempty"` // completed since the order came to this agent
	Last   ReplicaRound `json:"last,omitzero"`
	Error  string       `json:"error,omitempty"` // why the latest round failed
}

// ReplicaRound is what one round of replication cost.
type ReplicaRound struct {
	Files uint64        `json:"files"`
	Bytes uint64        `json:"bytes"` // of content, before compression
	Took  time.Duration `json:"took"`
	Pause time.Duration `json:"pause"` // 0: the container was not frozen
}

// KeptReport is a copy that was set aside.
type KeptReport struct {
	CopyName
	Path string `json:"path"` // a directory with root/ and volumes/
}
