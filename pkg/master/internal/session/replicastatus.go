package session

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// roundSlack is how late a round may be, beyond a second interval, before its replica is stale.
const roundSlack = 30 * time.Second

// ReplicaStatus is nil for a container that has neither a replica nor a kept copy, and is to have none.
func (s Snapshot) ReplicaStatus(st *store.State, c cluster.Container, now time.Time, l Leases) *cluster.ReplicaStatus {
	wanted := c.Spec.Replica != "" || c.Replica.Temporary
	if !wanted && len(c.Kept) == 0 {
		return nil
	}
	out := &cluster.ReplicaStatus{Kept: s.keptOf(c)}
	if !wanted {
		return out
	}
	out.Node = c.Replica.Node
	var sent cluster.SentReplica
	if r := s.Nodes[c.Node]; r != nil && r.Replicas.Sent[c.CTID].Node == out.Node {
		sent = r.Replicas.Sent[c.CTID]
	}
	out.Rounds, out.Last = sent.Rounds, sent.Last
	h := s.Nodes[out.Node].ReplicaOf(c.CTID, now)
	if n, _ := st.Nodes().Get(out.Node); h.Of(c) && h.Age >= 0 {
		out.Age, out.Ready = max(h.Age, 1), n.State.Reporting() && len(h.Lacks(c.Spec)) == 0
		out.Stale = h.Age > 2*c.Spec.ReplicaEvery()+roundSlack || c.Spec.MaxDataLoss > 0 && h.Age+l.Takeover() > c.Spec.MaxDataLoss
	}
	if out.Fault, out.Problem = s.nodeFault(st, c); out.Fault == "" {
		out.Fault, out.Problem = roundFault(c, h, cmp.Or(h.Error, sent.Error))
	}
	return out
}

func (s Snapshot) keptOf(c cluster.Container) (out []cluster.KeptStatus) {
	for i, k := range c.Kept {
		before := len(out)
		if r := s.Nodes[k.Node]; r != nil {
			for _, aside := range r.Replicas.Kept[c.CTID] {
				if c.KeptAs(k.Node, aside.Epoch) == i {
					out = append(out, cluster.KeptStatus{KeptCopy: k, Path: aside.Path})
				}
			}
		}
		if len(out) == before {
			out = append(out, cluster.KeptStatus{KeptCopy: k})
		}
	}
	return out
}

func (s Snapshot) nodeFault(st *store.State, c cluster.Container) (cluster.ReplicaFault, string) {
	name := c.Replica.Node
	if name == "" && c.Spec.Replica != cluster.ReplicaAuto && c.Spec.Replica != c.Node {
		name = c.Spec.Replica
	}
	owner, _ := st.Nodes().Get(c.Node)
	switch n, known := st.Nodes().Get(name); {
	case !owner.Info.Replicas:
		return cluster.ReplicaOldAgent, "the agent of node " + c.Node + " is too old for replicas"
	case c.Replica.Node == "" && slices.ContainsFunc(c.KeptOn(), func(node string) bool { return c.KeepsStandby(node) && (name == "" || name == node) }):
		return cluster.ReplicaUnplaced, "no node can take it while an earlier replica is kept in its place"
	case name == "":
		return cluster.ReplicaUnplaced, "no node can take it now"
	case !known:
		return cluster.ReplicaNodeRemoved, "node " + name + " was removed"
	case !n.Info.Replicas:
		return cluster.ReplicaOldAgent, "the agent of node " + name + " is too old for replicas"
	case !n.State.Reporting() || s.Nodes[name] == nil:
		return cluster.ReplicaNodeSilent, "node " + name + " does not report"
	case c.Replica.Node == "":
		return cluster.ReplicaUnplaced, "node " + name + " cannot take it now"
	}
	return "", ""
}

func roundFault(c cluster.Container, h cluster.HeldReplica, failure string) (cluster.ReplicaFault, string) {
	switch lacks := h.Lacks(c.Spec); {
	case strings.Contains(failure, "no space left") || strings.Contains(failure, "disk quota exceeded"):
		return cluster.ReplicaDiskFull, "the last round found a disk full: " + failure
	case h.Damage != "":
		return cluster.ReplicaFailing, "it needs the next round's repair: " + h.Damage
	case failure != "":
		return cluster.ReplicaFailing, "the last round failed: " + failure
	case !h.Of(c):
		return cluster.ReplicaFilling, "its first round has not ended"
	case h.Age < 0:
		return cluster.ReplicaFilling, "its age is not known until the next round"
	case len(lacks) > 0:
		return cluster.ReplicaFilling, "it lacks the volume " + strings.Join(lacks, ", ") + " until the next round"
	}
	return "", ""
}
