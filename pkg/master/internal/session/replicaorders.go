package session

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// replicaOrders is the part of a node's directive that is about replicas and kept copies.
func replicaOrders(g gates) (o cluster.ReplicaOrders) {
	st, node, reportOf := g.st, g.node, g.reportOf
	r := reportOf(node)
	if r == nil || !r.Info.Replicas {
		return o
	}
	for c := range st.ContainersOn(node) {
		if c.Replica.Node == "" {
			continue
		}
		to, _ := st.Nodes().Get(c.Replica.Node)
		if there := reportOf(to.Name); to.Info.Replicas && to.State != cluster.NodeOffline && replicates(st, c, there) {
			o.Send = append(o.Send, cluster.ReplicaSend{CTID: c.CTID, Node: to.Name, Address: to.Info.Address, Initial: there != nil && (!there.Replicas.Held[c.CTID].Complete || there.Replicas.Held[c.CTID].Damage != "")})
		}
	}
	for c := range st.ReplicasOn(node) {
		if replicates(st, c, r) && !c.KeepsReplica(node, r.Replicas.Held[c.CTID]) {
			o.Hold = append(o.Hold, c)
		}
	}
	for _, cp := range r.Copies {
		if g.of(cp.CTID).Container(cp.CopyInfo) == takeover.SetAside && !reportsMove(st, r, cp.CTID) {
			o.Keep = append(o.Keep, cluster.CopyName{CTID: cp.CTID, Epoch: cp.Epoch})
		}
	}
	for _, h := range r.Replicas.Held {
		if g.of(h.CTID).Replica(h) == takeover.Remove {
			o.Drop = append(o.Drop, h.CopyName)
		}
	}
	for _, all := range r.Replicas.Kept {
		for _, k := range all {
			if g.of(k.CTID).Kept(k.Epoch) == takeover.Remove {
				o.DropKept = append(o.DropKept, k.CopyName)
			}
		}
	}
	return o
}

// Dropping lists the containers of which a node still reports a copy of any kind that it is told to delete.
func Dropping(st *store.State, node string, seen Snapshot) (ctids []string) {
	o := replicaOrders(seen.gates(st, node))
	for _, name := range slices.Concat(o.Drop, o.DropKept) {
		ctids = append(ctids, name.CTID)
	}
	for _, d := range discards(st, node, seen) {
		ctids = append(ctids, d.Ctid)
	}
	return ctids
}

// encodeOrders gives equal orders equal bytes.
func encodeOrders(o cluster.ReplicaOrders) ([]byte, error) {
	if len(o.Send)+len(o.Hold)+len(o.Keep)+len(o.Drop)+len(o.DropKept) == 0 {
		return nil, nil
	}
	for _, names := range [][]cluster.CopyName{o.Keep, o.Drop, o.DropKept} {
		slices.SortFunc(names, func(a, b cluster.CopyName) int {
			return cmp.Or(cmp.Compare(a.CTID, b.CTID), cmp.Compare(a.Epoch, b.Epoch))
		})
	}
	return json.Marshal(o)
}

// replicates tells whether rounds may run. there is the report of the replica's node, which must first be rid of any other copy.
func replicates(st *store.State, c cluster.Container, there *Report) bool {
	m := record.OpenMigration(st.Migrations(), c)
	return !c.Adopt && !c.Missing && !c.Replica.Promote && (m == nil || m.Phase == cluster.PhasePending || m.Checking()) && c.Spec.SharedStorage() == "" &&
		(c.State == cluster.ContainerRunning || c.State == cluster.ContainerStopped) && len(there.CopiesOf(c.CTID)) == 0
}
