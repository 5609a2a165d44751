package cluster

import (
	"slices"
	"time"
)

// KeptCopy names a copy that may be newer than the files from which the container went on elsewhere. Only an operator starts
// or removes it. Store format 5.
type KeptCopy struct {
	Node  string    `json:"node"`
	Epoch Epoch     `json:"epoch"` // the highest that the copy can have
	At    time.Time `json:"at"`    // when the container was taken from it
	Drop  bool      `json:"drop,omitempty"`
	// Standby: it is a replica that a failover has passed over. It stays in place, so its node takes no other copy of the container.
	Standby bool `json:"standby,omitempty"`
	// From is the first epoch in which a replica of this copy may be newer than the one that was promoted; 0: none was.
	From Epoch `json:"from,omitempty"`
	// Found: At is when it was noticed, and says nothing of its age. Store format 6.
	Found bool `json:"found,omitempty"`
}

// Lineage says of which epochs the files are that restored masters have found. A replica of any other epoch before At may have writes that they lack.
type Lineage struct {
	From Epoch `json:"from"`
	To   Epoch `json:"to"`
	At   Epoch `json:"at"`
}

func (l Lineage) excludes(e Epoch) bool { return e < l.At && (e < l.From || e > l.To) }

// Keep protects the copy on a node. Call it before the epoch is raised.
func (c *Container) Keep(node string, now time.Time) {
	c.Kept = append(slices.Clip(c.Kept), KeptCopy{Node: node, Epoch: c.Epoch, At: now})
	c.KeepBelow = c.Epoch + 1
}

// KeptAs returns the index of the entry in Kept that is about a copy; -1 if none is.
func (c Container) KeptAs(node string, epoch Epoch) int {
	found := -1
	for i, k := range c.Kept {
		if k.Node == node && epoch <= k.Epoch && (found < 0 || k.Epoch < c.Kept[found].Epoch) {
			found = i
		}
	}
	return found
}

// Keeps tells whether a copy must be set aside instead of being discarded.
func (c Container) Keeps(node string, epoch Epoch) bool {
	if i := c.KeptAs(node, epoch); i >= 0 {
		return !c.Kept[i].Drop
	}
	return epoch < c.KeepBelow && node != c.Node || 0 < epoch && epoch < c.FirstEpoch
}

// KeepsStandby tells whether the replica on a node is a kept copy.
func (c Container) KeepsStandby(node string) bool {
	return slices.ContainsFunc(c.Kept, func(k KeptCopy) bool { return k.Node == node && k.Standby && !k.Drop })
}

// KeepsReplica is KeepsStandby, and also true of a replica that may be newer and that the record did not name at the failover.
func (c Container) KeepsReplica(node string, h HeldReplica) bool {
	return c.KeepsStandby(node) || h.Complete && node != c.Node &&
		(h.Epoch < c.FirstEpoch || c.Adopted.excludes(h.Epoch) ||
			slices.ContainsFunc(c.Kept, func(k KeptCopy) bool { return !k.Drop && k.From != 0 && k.From <= h.Epoch && h.Epoch <= k.Epoch })) &&
		!slices.ContainsFunc(c.Kept, func(k KeptCopy) bool { return k.Node == node && k.Standby })
}

// KeptOn lists the nodes with a kept copy that no operator has given up.
func (c Container) KeptOn() (nodes []string) {
	for _, k := range c.Kept {
		if !k.Drop && !slices.Contains(nodes, k.Node) {
			nodes = append(nodes, k.Node)
		}
	}
	return nodes
}
