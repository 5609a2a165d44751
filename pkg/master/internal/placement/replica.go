package placement

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// AdmitReplica checks the replica of a container that is new, or had the spec was, and gives it a node. The caller stores c.
func (tx *Txn) AdmitReplica(c *cluster.Container, was cluster.Spec) error {
	s := c.Spec
	if s.Replica == "" {
		return nil
	}
	if s.Replica != was.Replica || s.HA && !was.HA || s.MaxDataLoss != was.MaxDataLoss || s.ReplicaInterval != was.ReplicaInterval {
		if err := s.CheckDataLoss(tx.a.Takeover); err != nil {
			return err
		}
	}
	if s.Replica != was.Replica {
		switch owner, _ := tx.State().Nodes().Get(c.Node); {
		case s.Replica == c.Node:
			return rpcerr.Refuse("container %s: it is on node %s itself; name another node for its replica, or give --replica auto", record.Label(*c), c.Node)
		case !owner.Info.Replicas:
			return rpcerr.Refuse("container %s: the agent of its node %s is too old for --replica; upgrade it", record.Label(*c), c.Node)
		}
		return tx.PlaceReplica(c)
	}
	if more := s.Need().Sub(was.Need()).DiskBytes; c.Replica.Node != "" && more > tx.a.model.DiskLeft(c.Replica.Node) {
		return diag.Mark(cluster.CodeNoRoom, cluster.ContainerRef(c.CTID),
			rpcerr.RefuseForNow("container %s: node %s has no room for %d MiB more of its replica; free disk there, or name another node with --replica",
				record.Label(*c), c.Replica.Node, more>>20))
	}
	return nil
}

// PlaceReplica gives c's replica the node that its spec names, or else the best one. The caller stores c.
//
// Only disk is reserved. A node that could also start c now is preferred, and then the one with the most disk left.
func (tx *Txn) PlaceReplica(c *cluster.Container) error {
	tx.Nodes().Watch()
	node := c.Spec.Replica
	if node == cluster.ReplicaAuto || node == c.Node {
		node = ""
	} else if _, known := tx.State().Nodes().Get(node); !known {
		return rpcerr.UnknownNode(node)
	}
	start, restore := tx.query(Request{Container: *c, Exclude: tx.noReplicaOn(*c, node == "")})
	defer restore()
	start.Rules.Affinity, start.Requires.Tasks = nil, false
	hold, model := start, tx.a.model
	hold.Need, hold.Rules.AntiAffinity = cluster.Resources{DiskBytes: start.Need.DiskBytes}, nil
	hold.Requires.Paths, hold.Load.Memory = nil, 0
	var err error
	if node != "" {
		err = model.Check(hold, node)
	} else if node = cmp.Or(tx.bestForReplica(*c, model.Eligible(start)), tx.bestForReplica(*c, model.Eligible(hold))); node == "" {
		node, err = model.Place(hold)
	}
	if err != nil {
		return rpcerr.RefuseForNow("container %s: no place for its replica: %v", record.Label(*c), err)
	}
	c.ReplicateTo(node)
	c.Replica.Temporary, c.Replica.For = false, ""
	return nil
}

// HoldsReplica tells whether a node has room for a standby copy of c.
func (tx *Txn) HoldsReplica(c cluster.Container, node string) bool {
	return !c.KeepsStandby(node) && tx.Measured(c).NeedOn(node).DiskBytes <= tx.a.model.DiskLeft(node)
}

func (tx *Txn) noReplicaOn(c cluster.Container, apart bool) map[string]string {
	out := map[string]string{}
	owner, _ := tx.State().Nodes().Get(c.Node)
	for n := range tx.State().Nodes().Where(func(n *cluster.Node) bool { return apart && c.Spec.SharedDomain(owner, *n) != "" }) {
		out[n.Name] = "in its failure domain"
	}
	out[c.Node] = "its own node"
	refuseKept(c, out)
	return out
}

// refuseKept adds the nodes on which new files would overwrite a kept copy.
func refuseKept(c cluster.Container, refuse map[string]string) {
	if len(c.Given) > 0 {
		for _, node := range c.Replica.Nodes() {
			refuse[node] = "keeps a volume that it has given away"
		}
	}
	for _, k := range c.Kept {
		if c.KeepsStandby(k.Node) {
			refuse[k.Node] = "has its kept copy"
		}
	}
}

// bestForReplica prefers a node that has c's files already, or the replicas of its affinity group, which has to start together.
func (tx *Txn) bestForReplica(c cluster.Container, eligible []string) string {
	if len(eligible) == 0 {
		return ""
	}
	preferred := c.Replica.Nodes()
	for _, group := range c.Spec.Rules.Affinity {
		for other := range tx.State().Containers().Where(func(o *cluster.Container) bool { return slices.Contains(o.Spec.Rules.Affinity, group) }) {
			placed, _ := tx.a.model.Container(other.CTID) // as of this transaction
			preferred = append(preferred, placed.Standby...)
		}
	}
	for _, node := range preferred {
		if slices.Contains(eligible, node) {
			return node
		}
	}
	return slices.MaxFunc(eligible, func(a, b string) int { return cmp.Compare(tx.a.model.DiskLeft(a), tx.a.model.DiskLeft(b)) })
}
