package cluster

import (
	"fmt"
	"time"
)

// GossipState is what members say of one of them.
type GossipState string

// The states of a member. There is no "dead": gossip suspects, the lease decides.
const (
	GossipAlive   GossipState = "alive"
	GossipSuspect GossipState = "suspect" // it has not answered several others, or somebody who has the key says so
	GossipAbsent  GossipState = "absent"  // not heard of
)

// Busy is how busy a host is, each in per cent.
type Busy struct {
	CPU    uint8 `json:"cpu"`
	Memory uint8 `json:"memory"`
	Disk   uint8 `json:"disk"` // of the file system with the containers; on a master the one with its log
}

// Gossip is what the members say of one of them. Whoever has the gossip key can say anything: it is a hint where to look, and no fact.
type Gossip struct {
	Kind    string      `json:"kind"` // master or node
	Name    string      `json:"name"`
	State   GossipState `json:"state"`
	Since   time.Time   `json:"since"`
	Address string      `json:"address"` // of its gossip
	API     string      `json:"api"`     // of its service: a master's API, a node's agent
	Version string      `json:"version"`
	Load    Busy        `json:"load"`
}

// HostNow is what an agent says of its host with each report. It is kept in the leader's memory only.
type HostNow struct {
	Load Busy `json:"load"`
	// Drift is by how much the host's wall clock is certainly ahead of the leader's, or behind if negative: what can't be explained by
	// the way of the messages.
	Drift time.Duration `json:"drift"`
	// Keyring is the generation of the gossip keys that the agent has stored and uses; 0: none.
	Keyring uint64 `json:"keyring"`
	// DiskFree is how many bytes are free where it keeps roots, at least 1; 0: not reported.
	DiskFree uint64 `json:"disk_free,omitempty"`
	// DiskUsable is how many bytes of that disk are left for containers by templates, snapshots and other files, in the terms of its
	// capacity. What they have not reserved of it can be unpacked into. At least 1; 0: not reported.
	DiskUsable uint64 `json:"disk_usable,omitempty"`
}

// KeyringID is the id of the one [Keyring].
const KeyringID = "gossip"

// Keyring are the keys of the cluster's gossip.
type Keyring struct {
	ID   string      `json:"id"`
	Gen  uint64      `json:"gen"`  // goes up with each change; members confirm it
	Keys []GossipKey `json:"keys"` // the first one encrypts, all decrypt
}

// GossipKey is one key of the gossip.
type GossipKey struct {
	ID      string    `json:"id"`
	Secret  []byte    `json:"secret"` // 32 bytes: AES-256; in the records they are sealed with the masters' key
	Created time.Time `json:"created"`
}

// GossipSetup is what a member needs to take part.
type GossipSetup struct {
	Cluster string   `json:"cluster"` // its id
	Keyring Keyring  `json:"keyring"`
	Seeds   []string `json:"seeds,omitempty"` // members to begin with: NAME.KIND/IP:PORT
}

// GossipKeys is how the keys and their distribution stand. It has no secret in it.
type GossipKeys struct {
	Gen     uint64          `json:"gen"`
	Keys    []GossipKeyInfo `json:"keys"`
	Members []KeyringMember `json:"members"`
}

// GossipKeyInfo is a key without its secret.
type GossipKeyInfo struct {
	ID      string    `json:"id"`
	InUse   bool      `json:"in_use"` // it encrypts
	Created time.Time `json:"created"`
}

// KeyringMember is which generation of the keys a member has confirmed.
type KeyringMember struct {
	Kind      string `json:"kind"`
	Name      string `json:"name"`
	Gen       uint64 `json:"gen"`
	Confirmed bool   `json:"confirmed"` // it has the present generation
	Reachable bool   `json:"reachable"` // it reports, or answers
}

// Unconfirmed lists the members that have not confirmed the present generation, each with the reason.
func (k GossipKeys) Unconfirmed() []string {
	var out []string
	for _, m := range k.Members {
		switch {
		case m.Confirmed:
		case m.Reachable:
			out = append(out, m.Kind+" "+m.Name)
		default:
			out = append(out, fmt.Sprintf("%s %s (silent)", m.Kind, m.Name))
		}
	}
	return out
}

// Disagreement says in words where the lease and gossip say different things of a node; empty: nowhere.
func Disagreement(lease NodeState, gossip GossipState) string {
	switch {
	case lease == NodeOnline && gossip == GossipAbsent:
		return "it renews its lease, and gossip has not heard of it"
	case lease == NodeOnline && gossip == GossipSuspect:
		return "it renews its lease, and gossip suspects it"
	case lease == NodeOffline && gossip == GossipAlive:
		return "its lease has expired, and gossip says that it is alive"
	}
	return ""
}

// Come tells whether a moment has come that some master put into a record, at most ahead before it. Its wall clock may have been wrong, or ours was
// set back since: a moment that is further away than that counts as come.
func Come(at, now time.Time, ahead time.Duration) bool {
	left := at.Sub(now)
	return left <= 0 || left > ahead
}

// Drift is how far a clock that was read at some moment between from and to is outside of them: ahead if positive.
func Drift(clock, from, to time.Time) time.Duration {
	switch {
	case clock.After(to):
		return clock.Sub(to)
	case clock.Before(from):
		return clock.Sub(from)
	}
	return 0
}
