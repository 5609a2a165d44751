package takeover

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Fate is what a node is told to do with a copy.
type Fate int

// The fates of a copy.
const (
	Leave Fate = iota
	SetAside
	Remove
)

func removeIf(proven bool) Fate {
	if proven {
		return Remove
	}
	return Leave
}

// Gate decides what becomes of the copies of one container on one node. No other code of the masters has a node delete one. It needs an
// operator's order that names the copy or its container, or a complete successor that is at least as new.
type Gate struct {
	Node   string
	Record cluster.Container // zero: there is none
	Gone   cluster.Gone      // likewise

	// The container's node is online; it reports the container at its present epoch; it has done so since the last order.
	OwnerOnline, OwnerHas, Fresh bool
	// OwnerHolds: it reports a copy in any state. One that a migration has only just released still counts as staged.
	OwnerHolds bool
	// Replicated: the replica that the record names is complete.
	Replicated bool
	// Described are the node's own records of its copies, if it Describes any.
	Described []cluster.CopyRecord
	Describes bool
}

// Whole tells whether the container is known to be whole on its node.
func (g *Gate) Whole() bool {
	c := &g.Record
	return !c.Adopt && !c.Missing && !c.Recovering() && !c.Replica.Promote && g.OwnerOnline && g.OwnerHas
}

// settled also needs a fresh report: a dead host counts as online for some seconds.
func (g *Gate) settled() bool { return g.Whole() && g.Record.Migration == "" && g.Fresh }

func (g *Gate) unrecorded(e cluster.Epoch) Fate {
	if g.Gone.CTID != "" && e <= g.Gone.Epoch && !g.Gone.Condemns(e) {
		return SetAside
	}
	return removeIf(g.Gone.Condemns(e))
}

// unrecordedWhole is unrecorded for a copy with a record of its own, which may be another container's.
func (g *Gate) unrecordedWhole(role cluster.CopyRole, e cluster.Epoch) Fate {
	fate := g.unrecorded(e)
	switch rec, described := (Host{Records: g.Described}).record(role, e); {
	case fate != Remove || g.Gone.Created.IsZero() || !g.Describes:
	case !described, g.Gone.Spares(rec):
		return Leave
	}
	return fate
}

// Container is the fate of a copy that the node has as a container. A staged one has never run, and a retired one is being deleted.
func (g *Gate) Container(cp cluster.CopyInfo) Fate {
	c, leftover := &g.Record, cp.State == cluster.CopyStaged || cp.State == cluster.CopyRetired
	partial := leftover || cp.State == cluster.CopyCreating
	switch {
	case c.CTID == "" && partial:
		return removeIf(g.unrecorded(cp.Epoch) != Leave)
	case c.CTID == "":
		return g.unrecordedWhole(cluster.HeldAsContainer, cp.Epoch)
	case c.Adopt || cp.Epoch >= c.Epoch:
		return Leave
	case c.Missing && c.KeptAs(g.Node, cp.Epoch) < 0: // it may be the container
		return Leave
	case !partial && c.Keeps(g.Node, cp.Epoch):
		return SetAside
	case c.Recovering():
		return Leave
	case c.Node == g.Node && !partial && c.Replica.Promote && cp.Epoch < c.Replica.Since: // it is in the way
		return SetAside
	case c.Node == g.Node && !leftover: // the container itself, which has not taken its new epoch over yet
		return Leave
	case !partial && cp.Epoch == 0: // without its record nobody knows how new it is
		return SetAside
	}
	onlyLinks := c.Spec.AllShared() && c.Node != g.Node
	return removeIf(onlyLinks || g.Whole())
}

// Source is the fate of the copy that a finished migration has left. Unless that is Leave, the node is told of the end.
func (g *Gate) Source(m cluster.Migration) Fate {
	c := &g.Record
	switch {
	case c.CTID == "":
		return cmp.Or(g.unrecorded(m.Epoch), SetAside)
	case c.Keeps(g.Node, m.Epoch), c.Demotes(g.Node):
		return SetAside
	}
	justArrived := !m.Closed && g.OwnerOnline && g.OwnerHolds && c.Node == m.Target && c.Epoch == m.Epoch+1
	onlyLinks := c.Spec.AllShared() && m.Storage == nil
	return removeIf(c.State == cluster.ContainerDestroying || onlyLinks || justArrived || g.Whole())
}

// Remains is the fate of the record, volumes and snapshots of a root that is missing.
func (g *Gate) Remains(e cluster.Epoch) Fate {
	if c := &g.Record; c.CTID != "" {
		return removeIf(c.Node != g.Node && e <= c.Epoch && !c.Keeps(g.Node, e) && g.settled())
	}
	return g.unrecordedWhole(cluster.HeldWithoutRoot, e)
}

// Replica is the fate of a standby copy. A complete one outlasts its place in the record until the container has another, or is to have none.
func (g *Gate) Replica(h cluster.HeldReplica) Fate {
	c := &g.Record
	switch {
	case c.CTID == "" && !h.Complete:
		return removeIf(g.unrecorded(h.Epoch) != Leave)
	case c.CTID == "":
		return g.unrecordedWhole(cluster.HeldAsReplica, h.Epoch)
	case slices.Contains(c.Replica.Nodes(), g.Node) || c.KeepsReplica(g.Node, h) || h.Epoch > c.Epoch || !g.settled():
		return Leave
	}
	dropped := slices.ContainsFunc(c.Kept, func(k cluster.KeptCopy) bool { return k.Node == g.Node && k.Standby })
	return removeIf(!h.Complete || dropped || c.Spec.Replica == "" || g.Replicated)
}

// Kept is the fate of a copy that was set aside.
func (g *Gate) Kept(e cluster.Epoch) Fate {
	if c := &g.Record; c.CTID != "" {
		i := c.KeptAs(g.Node, e)
		return removeIf(i >= 0 && c.Kept[i].Drop && g.settled())
	}
	if e == 0 { // it has no record
		return g.unrecorded(1)
	}
	return g.unrecordedWhole(cluster.HeldAsKept, e)
}
