package cluster

import (
	"fmt"
	"slices"
	"time"
)

// Expiry asks for a container's old backups to be removed from a repository. A backup with a retention policy leaves one, and a [Prune]
// carries it out, also when the container is gone by then. Store format 5.
type Expiry struct {
	Repository string    `json:"repository"`
	CTID       string    `json:"ctid"`
	Created    time.Time `json:"created"` // of the container
	Keep       Retention `json:"keep"`

	ResticID string    `json:"restic_id"` // of the backup
	Node     string    `json:"node"`      // that made it
	Since    time.Time `json:"since"`     // when the oldest backup ended whose policy has not been applied
	// Local: the backup is not in what another node knows as this repository, so only Node can do it.
	Local bool `json:"local,omitempty"`
}

// ID is the key of the record: a container has at most one for each repository.
func (e Expiry) ID() string {
	return fmt.Sprintf("%s/%s/%d", e.Repository, e.CTID, e.Created.UnixMilli())
}

// Repository is what the cluster knows of the upkeep of a restic repository. Store format 5.
type Repository struct {
	Name  string `json:"name"`
	Prune Prune  `json:"prune,omitzero"` // the latest

	Unfreed bool      `json:"unfreed,omitempty"` // backups were removed since Freed
	Freed   time.Time `json:"freed,omitzero"`    // when the last successful `restic prune` ended
	// LastError is that of the latest prune that was not interrupted.
	LastError string    `json:"last_error,omitempty"`
	RetryAt   time.Time `json:"retry_at,omitzero"` // after a failure or a cancellation

	Spared []SparedBackup `json:"spared,omitempty"` // Store format 6
}

// Clone returns a deep copy.
func (r Repository) Clone() Repository {
	r.Prune.Expiries, r.Prune.Missing = slices.Clone(r.Prune.Expiries), slices.Clone(r.Prune.Missing)
	r.Spared, r.Prune.Spared, r.Prune.Pinned = slices.Clone(r.Spared), slices.Clone(r.Prune.Spared), slices.Clone(r.Prune.Pinned)
	return r
}

// Prune is one run that removes old backups from a repository, on one node. It locks no container.
type Prune struct {
	ID         uint64   `json:"id"`
	Repository string   `json:"repository"`
	Node       string   `json:"node"`
	Expiries   []Expiry `json:"expiries,omitempty"`
	Free       bool     `json:"free,omitempty"`    // `restic prune` follows `restic forget`, if there is space to free
	Unfreed    bool     `json:"unfreed,omitempty"` // an earlier run has left some
	Pinned     []string `json:"pinned,omitempty"`  // the IDs of backups that records name, which stay. Store format 6

	Open bool `json:"open,omitempty"`
	// Interrupted says why it is to end, or has ended, before its work was done.
	Interrupted string `json:"interrupted,omitempty"`

	PruneResult
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"`
}

// PruneResult is what a node reports of a finished prune.
type PruneResult struct {
	Error   string `json:"error,omitempty"`
	Applied int    `json:"applied,omitempty"` // how many of the expiries, from the first on
	Missing []int  `json:"missing,omitempty"` // those of them whose backup is not in the repository
	Removed int    `json:"removed,omitempty"` // backups
	Freed   bool   `json:"freed,omitempty"`   // `restic prune` has run

	Spared []SparedBackup `json:"spared,omitempty"` // stored in [Repository.Spared]
}

// KnowsRepository reports whether the node's agent has said that it can use the repository. One from before [Format5] says nothing.
func (n Node) KnowsRepository(name string) bool { return slices.Contains(n.Info.Repositories, name) }
