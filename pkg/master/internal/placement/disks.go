package placement

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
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
	n, _ := a.at.Nodes().Get(c.Node)
	if found := append(unprovable(c, n), record.GroupBlockers(a.at, c)...); len(found) > 0 {
		return found
	}
	if c.State == cluster.ContainerRunning && n.Info.Features.Format >= cluster.Format5 {
		return nil
	}
	return c.Outgrown(diskUsed(a.reports.Of(c.Node), c))
}

// Immovable is [Allocator.Immovable].
func (tx *Txn) Immovable(c cluster.Container) cluster.Blockers { return tx.a.Immovable(c) }

// DiskFull tells whether a node has reported its disk as [cluster.FullDisk].
func (tx *Txn) DiskFull(node string) bool {
	r := tx.a.reports.Of(node).Nodes[node]
	return r != nil && r.Host.Load.Disk >= cluster.FullDisk
}

// BytesToSend estimates how many bytes of c's files, which take all, a move to a node sends. A replica lacks what the last round sent
// for each interval of its age. Of a copy without rounds only an upper bound is known: what c has written since it started or arrived.
func (tx *Txn) BytesToSend(c cluster.Container, to string, all uint64) uint64 {
	h, own := tx.a.reports.Of(to).Nodes[to].ReplicaOf(c.CTID, time.Now()), tx.a.reports.Of(c.Node).Nodes[c.Node]
	cp, there := own.Find(c.CTID)
	if !there || !h.Of(c) || len(h.Lacks(c.Spec)) > 0 {
		return all
	}
	if sent := own.Replicas.Sent[c.CTID]; sent.Node == to && sent.Rounds > 1 && h.Age >= 0 {
		return min(all, sent.Last.Bytes*uint64(1+h.Age/c.Spec.ReplicaEvery()))
	}
	return min(all, cp.Usage.WriteBytes)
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
