package placement

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// diskUsed is how many bytes c's files took by its node's last report; 0: not known.
func diskUsed(seen session.Snapshot, c cluster.Container) uint64 {
	if r := seen.Nodes[c.Node]; r != nil {
		if cp, ok := r.Find(c.CTID); ok {
			return cp.Usage.DiskBytes
		}
	}
	return 0
}

func diskFree(seen session.Snapshot, node string) uint64 {
	if r := seen.Nodes[node]; r != nil {
		return r.Host.DiskFree
	}
	return 0
}

// Immovable returns what pins a container, or else the blocker of one whose files, by its node's last report, no target would accept.
// That figure can be minutes old, so a running container is left to its agent, which measures when it is asked for blockers.
func (a *Allocator) Immovable(c cluster.Container) cluster.Blockers {
	if pins := c.Pins(); len(pins) > 0 {
		return pins
	}
	if n, _ := a.at.Nodes().Get(c.Node); c.State == cluster.ContainerRunning && n.Info.Features.Format >= cluster.Format5 {
		return nil
	}
	return c.Outgrown(diskUsed(a.reports.Of(c.Node), c))
}

// measureFree gives the model what is free on the nodes' disks now. Only a migration depends on it.
func (a *Allocator) measureFree() {
	seen, _ := a.reports.Snapshot()
	for name := range seen.Nodes {
		a.model.SetDiskFree(name, diskFree(seen, name))
	}
}

// measureUsed gives the model what the containers' files take now, where that differs from what it has.
func (a *Allocator) measureUsed() {
	seen, _ := a.reports.Snapshot()
	for c := range a.at.Containers().Where(func(c *cluster.Container) bool { return c.Spec.Storage == "" }) {
		if had, ok := a.model.Container(c.CTID); ok && had.Node == c.Node && had.DiskUsed != c.Spec.LocalBytes(diskUsed(seen, c)) && !a.tentative[c.CTID] {
			a.model.SetContainer(a.container(c))
		}
	}
}
