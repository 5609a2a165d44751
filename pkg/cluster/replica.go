package cluster

import (
	"cmp"
	"slices"
	"time"
)

const (
	// ReplicaAuto in [Spec.Replica] leaves the choice of the node to the masters.
	ReplicaAuto = "auto"
	// DefaultReplicaInterval is the time from the start of one round of replication to the next.
	DefaultReplicaInterval = 30 * time.Second
	// DomainLabel is the node label that names a failure domain for every replica.
	DomainLabel = "failure-domain"
)

// ReplicaEvery is the interval that is in force.
func (s Spec) ReplicaEvery() time.Duration { return cmp.Or(s.ReplicaInterval, DefaultReplicaInterval) }

// Replica says which other nodes have a standby copy of a container's volumes. Store format 5.
type Replica struct {
	// Node has the replica that the owner keeps current.
	Node string `json:"node,omitempty"`
	// Temporary: it was made for an evacuation, and not for [Spec.Replica].
	Temporary bool `json:"temporary,omitempty"`
	// For is the node of that evacuation, if the container only makes room in it.
	For string `json:"for,omitempty"`
	// Retained is an evacuated node whose former copy shortens the way back. That copy gets no rounds.
	Retained string `json:"retained,omitempty"`
	// Former has the previous replica, until the one on Node has caught up. It gets no rounds either.
	Former string `json:"former,omitempty"`
	// Since is the first epoch of the container's present files. A replica of an earlier epoch has another history, and is never started.
	Since Epoch `json:"since,omitempty"`
	// Promote: the owner has yet to turn its replica into the container.
	Promote bool `json:"promote,omitempty"`
	// Kept is promoted in the place of the replica. Store format 6.
	Kept CopyName `json:"kept,omitzero"`
	// Damaged: an operator has chosen the replica in spite of its [HeldReplica.Damage]. Store format 6.
	Damaged bool `json:"damaged,omitempty"`
}

// EndPromotion takes the order to promote a copy back.
func (r *Replica) EndPromotion() { r.Promote, r.Kept, r.Damaged = false, CopyName{}, false }

// On tells whether a node is to have a standby copy.
func (r Replica) On(node string) bool { return node != "" && (r.Node == node || r.Retained == node) }

// Nodes lists all that have a standby copy or are getting one, the newest copy's first as a rule.
func (r Replica) Nodes() (nodes []string) {
	for _, n := range [...]string{r.Node, r.Former, r.Retained} {
		if n != "" {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Forget takes every role from a node.
func (r *Replica) Forget(node string) {
	for _, role := range [...]*string{&r.Node, &r.Former, &r.Retained} {
		if *role == node {
			*role = ""
		}
	}
	if r.Node == "" {
		r.Temporary, r.For = false, ""
	}
}

// ReplicateTo makes a node the replica's. The last replica that was complete stays until the new one is.
func (c *Container) ReplicateTo(node string) {
	r := &c.Replica
	if r.Node == node {
		return
	}
	r.Former = cmp.Or(r.Former, r.Node)
	r.Forget(node)
	r.Node, r.Since = node, cmp.Or(r.Since, c.Epoch)
}

// ReplicaAfter is the container's [Replica] from the commit of a migration on.
func (c Container) ReplicaAfter(m Migration) Replica {
	if m.Storage != nil {
		return Replica{}
	}
	r := &c.Replica
	swap := c.Spec.Replica != "" && (r.Node == m.Target || r.Node == "" || c.Spec.Replica == m.Source)
	if r.Forget(m.Target); c.Spec.Replica == "" {
		r.Forget(r.Node) // a temporary one has served
		r.Former = ""
	}
	switch {
	case !m.Standby, m.Vacate:
	case swap:
		r.Since = cmp.Or(r.Since, m.Epoch)
		c.ReplicateTo(m.Source)
	case m.Retain && r.Retained == "" && !r.On(m.Source):
		r.Retained, r.Since = m.Source, cmp.Or(r.Since, m.Epoch)
	}
	return *r
}

// Demotes tells whether a migration's source is to make a replica of its copy: as a standby, or because the target has died and the
// container returns to these files.
func (c Container) Demotes(source string) bool {
	return c.Replica.On(source) || c.Replica.Promote && c.Node == source
}

// SharedDomain names a failure domain that both nodes are in, as LABEL=VALUE; empty if there is none. The labels that count are
// [DomainLabel] and those of the container's anti-affinity and spread groups.
func (s Spec) SharedDomain(a, b Node) string {
	for _, group := range slices.Concat([]string{"@" + DomainLabel}, s.Rules.AntiAffinity, s.Rules.Spread) {
		if _, label := SplitGroup(group); a.Labels[label] != "" && a.Labels[label] == b.Labels[label] {
			return label + "=" + a.Labels[label]
		}
	}
	return ""
}
