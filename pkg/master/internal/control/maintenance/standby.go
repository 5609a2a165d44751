package maintenance

import (
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// retains tells whether a restore will bring the container of an evacuation's move back. A rolling job brings none back.
func retains(job cluster.Maintenance, mv cluster.PlannedMove) bool {
	return !job.Options.NoRetain && job.Rolling == "" && mv.RoomFor == "" && !mv.Displaced
}

// planStandby decides whether the nodes keep copies, and warns of the failovers that depend on them.
func planStandby(tx *placement.Txn, job *cluster.Maintenance, nodes []cluster.Node) {
	for _, n := range nodes {
		if n.Info.Replicas && !job.Options.NoRetain && tx.DiskFull(n.Name) {
			job.Options.NoRetain = true
			job.Warn(cluster.CodeLeftOut, cluster.NodeRef(n.Name), "the disk of "+n.Name+" is full, so no copies are kept for the way back")
		}
	}
	var exposed []string
	for c := range tx.State().Containers().Where(func(c *cluster.Container) bool { return c.Spec.HA && c.Spec.Replica != "" }) {
		swaps := func(mv cluster.PlannedMove) bool {
			return mv.CTID == c.CTID && mv.To != "" && mv.To == c.Replica.Node && mv.RoomFor == ""
		}
		if slices.Contains(job.Nodes, c.Replica.Node) || slices.ContainsFunc(job.Moves, swaps) {
			exposed = append(exposed, record.Label(c))
		}
	}
	if len(exposed) > 0 {
		job.Warn(cluster.CodeNoFailover, cluster.Ref{}, "these containers cannot fail over until they have a replica on a node in service again: "+brief(exposed))
	}
}

// standbyOn lists the containers that have a replica or a retained copy on each node.
func standbyOn(st *store.State, nodes []string) (replicas, retained map[string][]string) {
	replicas, retained = map[string][]string{}, map[string][]string{}
	for _, node := range nodes {
		for c := range st.ReplicasOn(node) {
			replicas[node] = append(replicas[node], c.CTID)
		}
	}
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return slices.Contains(nodes, c.Replica.Retained) }) {
		retained[c.Replica.Retained] = append(retained[c.Replica.Retained], c.CTID)
	}
	return replicas, retained
}

// Prepare gives c a temporary replica on the target of its planned move. The caller stores c.
func Prepare(tx *placement.Txn, c *cluster.Container, mv cluster.PlannedMove, evacuated string) cluster.Prepared {
	p := cluster.Prepared{CTID: c.CTID, Name: c.Name, Node: c.Node}
	from, _ := tx.State().Nodes().Get(c.Node)
	to, _ := tx.State().Nodes().Get(mv.To)
	switch {
	case mv.To == "":
		p.Note = "it would not move: " + mv.Reason
	case c.Spec.AllShared():
		p.Note = "it is on shared storage"
	case c.Replica.Node == mv.To:
		p.Standby = mv.To
	case c.Spec.Replica != "":
		p.Note = fmt.Sprintf("it would not go to its replica; 'set %s --replica %s' moves that", c.CTID, mv.To)
	case c.Spec.SharedStorage() != "":
		p.Note = "a part of it is on shared storage"
	case !from.Info.Replicas || !to.Info.Replicas:
		p.Note = "the agent of " + c.Node + " or " + mv.To + " is too old for replicas"
	case c.Node != mv.From || c.Migration != "" || c.Adopt:
		p.Note = "it is being moved"
	case !tx.HoldsReplica(*c, mv.To):
		p.Note = "node " + mv.To + " has no room for its files yet"
	default:
		c.ReplicateTo(mv.To)
		c.Replica.Temporary, p.Standby = true, mv.To
		if mv.RoomFor != "" {
			c.Replica.For = evacuated
		}
	}
	p.Unprepared = p.Standby == "" && mv.To != "" && !c.Spec.AllShared()
	return p
}

// Unprepare gives up c's temporary replica if that was made for one of the nodes, and its copy that one of them has retained.
// The caller stores c.
func Unprepare(c *cluster.Container, nodes []string) cluster.Prepared {
	p, r := cluster.Prepared{CTID: c.CTID, Name: c.Name, Node: c.Node}, &c.Replica
	if slices.Contains(nodes, r.Retained) {
		p.Standby, p.Note, r.Retained = r.Retained, "retained copy", ""
	}
	if r.Temporary && (slices.Contains(nodes, c.Node) || slices.Contains(nodes, r.For)) {
		p.Standby, p.Note = r.Node, "temporary replica"
		r.Forget(r.Node)
	}
	return p
}

// ToUnprepare names the containers that [Unprepare] would change.
func ToUnprepare(st *store.State, nodes []string) (moves []cluster.PlannedMove, err error) {
	if _, err := lookUp(st, nodes, cluster.MaxMaintenanceNodes); err != nil {
		return nil, err
	}
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Replica.Temporary || c.Replica.Retained != "" }) {
		if Unprepare(&c, nodes).Standby != "" {
			moves = append(moves, cluster.PlannedMove{CTID: c.CTID})
		}
	}
	return moves, nil
}
