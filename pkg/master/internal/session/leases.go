package session

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Silent is how long a node may be silent before it counts as unknown: two missed reports, and never less than 5 s.
func (l Leases) Silent() time.Duration { return max(3*l.Period, 5*time.Second) }

// Expiry is when a lease is certainly over on the node's own clock too: 1 % of drift and a margin of 1 s (R13).
func (l Leases) Expiry() time.Duration { return l.Lease + l.Lease/100 + time.Second }

// Takeover is when the containers of a silent node may be started elsewhere.
func (l Leases) Takeover() time.Duration { return cluster.Takeover(l.Lease, l.Grace) }

// Leases are the times of the node sessions.
type Leases struct {
	Period time.Duration // between two reports
	Lease  time.Duration // an agent's right, counted by it from when it sent the report
	Grace  time.Duration // containers that may be started elsewhere are frozen for so long after it, then killed
}

// DefaultLeases are those of every cluster that was not told otherwise.
var DefaultLeases = Leases{Period: time.Second, Lease: 15 * time.Second, Grace: cluster.DefaultGrace}
