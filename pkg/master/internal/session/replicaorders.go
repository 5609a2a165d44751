package session

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// replicaOrders is the part of a node's directive that is about replicas and kept copies.
func replicaOrders(st *store.State, node string, reportOf func(string) *Report) (o cluster.ReplicaOrders) {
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
			o.Send = append(o.Send, cluster.ReplicaSend{CTID: c.CTID, Node: to.Name, Address: to.Info.Address, Initial: there != nil && !there.Replicas.Held[c.CTID].Complete})
		}
	}
	for c := range st.ReplicasOn(node) {
		if replicates(st, c, r) && !c.KeepsReplica(node, r.Replicas.Held[c.CTID]) {
			o.Hold = append(o.Hold, c)
		}
	}
	for _, cp := range r.Copies {
		if c, ok := st.Containers().Get(cp.CTID); ok && !c.Adopt && cp.Epoch < c.Epoch && kept(c, node, cp) && !reportsMove(st, r, c.CTID) {
			o.Keep = append(o.Keep, cluster.CopyName{CTID: cp.CTID, Epoch: cp.Epoch})
		}
	}
	for _, h := range r.Replicas.Held {
		if spare(st, node, h, reportOf) {
			o.Drop = append(o.Drop, h.CopyName)
		}
	}
	for ctid, all := range r.Replicas.Kept {
		c, _ := st.Containers().Get(ctid)
		for _, k := range all {
			if i := c.KeptAs(node, k.Epoch); i >= 0 && c.Kept[i].Drop && Settled(st, c, reportOf(c.Node)) || c.CTID == "" && destroyed(st, k.CopyName) {
				o.DropKept = append(o.DropKept, k.CopyName)
			}
		}
	}
	return o
}

// Dropping lists the containers of which a node still reports a copy of any kind that it is told to delete.
func Dropping(st *store.State, node string, seen Snapshot) (ctids []string) {
	o := replicaOrders(st, node, func(name string) *Report { return seen.Nodes[name] })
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
	return !c.Adopt && !c.Replica.Promote && (m == nil || m.Phase == cluster.PhasePending) && c.Spec.SharedStorage() == "" &&
		(c.State == cluster.ContainerRunning || c.State == cluster.ContainerStopped) && len(there.CopiesOf(c.CTID)) == 0
}

// kept tells whether a copy of an earlier epoch is to be set aside. A staged one has never run, and a retired one is being deleted.
func kept(c cluster.Container, node string, cp CopyReport) bool {
	return cp.State != cluster.CopyStaged && cp.State != cluster.CopyRetired && c.Keeps(node, cp.Epoch)
}

// spare tells whether a replica is proven to be of no use.
func spare(st *store.State, node string, h cluster.HeldReplica, reportOf func(string) *Report) bool {
	c, ok := st.Containers().Get(h.CTID)
	if !ok {
		return destroyed(st, h.CopyName)
	}
	return !slices.Contains(c.Replica.Nodes(), node) && !c.KeepsReplica(node, h) && h.Epoch <= c.Epoch && Settled(st, c, reportOf(c.Node))
}

// Settled tells whether c is known to be whole on its node, whose report is r, and stays there. Only then may it lose a standby copy.
func Settled(st *store.State, c cluster.Container, r *Report) bool {
	owner, _ := st.Nodes().Get(c.Node)
	return !c.Adopt && !c.Replica.Promote && c.Migration == "" && owner.State == cluster.NodeOnline && r.Has(c)
}

func destroyed(st *store.State, name cluster.CopyName) bool {
	gone, known := st.Gone().Get(name.CTID)
	return known && name.Epoch <= gone.Epoch
}
