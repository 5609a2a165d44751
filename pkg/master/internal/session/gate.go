package session

import (
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// gates makes the [takeover.Gate] of each container for one node.
type gates struct {
	st       *store.State
	node     string
	reportOf func(string) *Report
	now      time.Time // zero: the owner's latest report counts as fresh
}

func (s Snapshot) gates(st *store.State, node string) gates {
	return gates{st: st, node: node, reportOf: func(name string) *Report { return s.Nodes[name] }}
}

func (all gates) of(ctid string) *takeover.Gate {
	g := &takeover.Gate{Node: all.node}
	all.fill(g, ctid)
	return g
}

func (all gates) fill(g *takeover.Gate, ctid string) {
	c, known := all.st.Containers().Get(ctid)
	if g.Record = c; !known {
		g.Gone, _ = all.st.Gone().Get(ctid)
		if r := all.reportOf(all.node); r != nil {
			g.Described, g.Describes = r.Inventory.Records[ctid], r.Inventory.Taken
		}
		return
	}
	if g.OwnerOnline = c.Node == all.node; !g.OwnerOnline {
		owner, _ := all.st.Nodes().Get(c.Node)
		g.OwnerOnline = owner.State == cluster.NodeOnline
	}
	r := all.reportOf(c.Node)
	if own := all.reportOf(all.node); r != nil && own != nil && r.At.Before(own.Back) {
		r = nil // the owner may have died before this node returned: a dead host counts as online for some seconds
	}
	g.OwnerHas, g.OwnerHolds = r.Has(c), r != nil && len(r.ByCTID[ctid]) > 0
	g.Fresh = g.OwnerHas && (!r.At.Before(c.Changed) || c.Changed.After(all.now)) // another leader's clock may have been ahead
	g.Replicated = c.Replica.Node != "" && all.reportOf(c.Replica.Node).ReplicaOf(ctid, all.now).Of(c)
}

// Settled tells whether c is known to be whole on its node, whose report is r, and stays there. Only then may it lose a standby copy.
func Settled(st *store.State, c cluster.Container, r *Report) bool {
	owner, _ := st.Nodes().Get(c.Node)
	g := takeover.Gate{Record: c, OwnerOnline: owner.State == cluster.NodeOnline, OwnerHas: r.Has(c)}
	return c.Migration == "" && g.Whole()
}
