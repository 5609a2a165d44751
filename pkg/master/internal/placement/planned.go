package placement

import (
	"iter"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// planned tracks what maintenance jobs reserve for moves that have no migration yet.
type planned struct {
	ctids   map[string]bool
	touched bool                    // a transaction has changed the reservations
	nodes   map[string]cluster.Node // changed by [Txn.AssumeNode]
}

func newPlanned() planned { return planned{ctids: map[string]bool{}} }

func plannedID(ctid string) string { return ctid + "@+planned" }

// reservation is what a pending move of c holds on a node.
func reservation(c scheduler.Container, node string) scheduler.Container {
	c.Need, c.Standby = c.NeedOn(node), nil
	c.ID, c.Node, c.Fixed, c.Leaves, c.Yields = plannedID(c.ID), node, "is reserved by a maintenance job", scheduler.Stays, false
	return c
}

// pendingMoves yields the container and the target of each move that a running job has reserved.
func pendingMoves(st *store.State) iter.Seq2[cluster.Container, string] {
	return func(yield func(cluster.Container, string) bool) {
		for job := range st.Maintenance().Where(func(j *cluster.Maintenance) bool { return j.State.Open() && j.Kind != cluster.Rehearsal }) {
			for _, mv := range job.Moves {
				if c, ok := st.Containers().Get(mv.CTID); ok && mv.State == cluster.MovePending && mv.To != "" && !yield(c, mv.To) {
					return
				}
			}
		}
	}
}

// Plan reserves capacity for c on a node for the rest of the transaction. The reservation lasts beyond it if a running
// [cluster.Maintenance] is stored with that pending move.
func (tx *Txn) Plan(c cluster.Container, node string) {
	tx.a.plan(c, node)
	tx.a.planned.touched = true
}

// Announce is Plan for a later stage: it takes no room yet, but the rest of c's affinity group may go ahead.
func (tx *Txn) Announce(c cluster.Container, node string) {
	tx.a.model.SetContainer(reservation(scheduler.Container{ID: c.CTID, Rules: cluster.Rules{Affinity: c.Spec.Rules.Affinity}}, node))
	tx.a.planned.ctids[c.CTID], tx.a.planned.touched = true, true
}

// Unplan lifts a container's reservation for the rest of the transaction.
func (tx *Txn) Unplan(ctid string) {
	tx.a.model.RemoveContainer(plannedID(ctid))
	delete(tx.a.planned.ctids, ctid)
	tx.a.planned.touched = true
}

// AssumeNode makes the scheduler see n for the rest of the transaction without writing it.
func (tx *Txn) AssumeNode(n cluster.Node) {
	tx.a.setHost(tx.a.node(n))
	if tx.a.planned.nodes == nil {
		tx.a.planned.nodes = map[string]cluster.Node{}
	}
	tx.a.planned.nodes[n.Name] = n
}

func (a *Allocator) plan(c cluster.Container, node string) {
	a.model.SetContainer(reservation(a.container(c), node))
	a.planned.ctids[c.CTID] = true
}

// syncPlanned drops the last transaction's assumptions and counts the pending moves in st.
func (a *Allocator) syncPlanned(st *store.State) {
	for name := range a.planned.nodes {
		if n, ok := a.at.Nodes().Get(name); ok {
			a.setHost(a.node(n))
		}
	}
	a.planned.nodes = nil
	if changed, _ := st.Maintenance().Since(a.at.Maintenance()); len(changed) == 0 && !a.planned.touched {
		return
	}
	for ctid := range a.planned.ctids {
		a.model.RemoveContainer(plannedID(ctid))
	}
	a.planned = newPlanned()
	for c, to := range pendingMoves(st) {
		a.plan(c, to)
	}
}
