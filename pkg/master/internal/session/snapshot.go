package session

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// LastHeard is when the node's lease began at the latest: a new leader has to assume that it was renewed just before.
func (s Snapshot) LastHeard(node string) time.Time {
	if r := s.Nodes[node]; r != nil && r.At.After(s.Since) {
		return r.At
	}
	return s.Since
}

// Mentions tells whether some node still reports a migration.
func (s Snapshot) Mentions(id string) bool {
	for _, r := range s.Nodes {
		if r != nil {
			if _, ok := r.Migrations[id]; ok {
				return true
			}
		}
	}
	return false
}

// UsageOf returns what the owner last reported of a container's use, nil if nothing.
func (s Snapshot) UsageOf(c cluster.Container) *cluster.Usage {
	if r := s.Nodes[c.Node]; r != nil {
		if cp, ok := r.Find(c.CTID); ok {
			cp.Usage.Counters = cp.Usage.Counters.After(c.Counters)
			return &cp.Usage
		}
	}
	return nil
}

// LiveOf is a node's entry as operators see it.
func (s Snapshot) LiveOf(node string, now time.Time, lease time.Duration) *cluster.NodeLive {
	r := s.Nodes[node]
	if r == nil {
		return nil
	}
	u, running := r.nodeUsage()
	n := &cluster.NodeLive{LastReport: r.At, LeaseLeft: max(0, r.At.Add(lease).Sub(now)), Usage: u, Running: running, Host: r.Host, Used: r.Used, NoOrders: r.Unsent}
	for _, c := range r.Copies {
		n.Copies = append(n.Copies, c.CopyInfo)
	}
	return n
}

func SideOf(r *Report, id, role string) (SideReport, bool) {
	if r == nil {
		return SideReport{}, false
	}
	s, ok := r.Migrations[id]
	return s, ok && s.Role == role
}

// Snapshot is a snapshot of live: what plans work on. Several share one; nobody changes it.
type Snapshot struct {
	Since time.Time
	Nodes map[string]*Report
}
