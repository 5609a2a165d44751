package replica

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// keepersOf lists, by CTID, the nodes that report a standby copy of any kind.
func keepersOf(seen session.Snapshot) map[string][]string {
	out := map[string][]string{}
	for node, r := range seen.Nodes {
		if r == nil {
			continue
		}
		for _, name := range r.Standby() {
			if ctid := name.CTID; !slices.Contains(out[ctid], node) {
				out[ctid] = append(out[ctid], node)
				slices.Sort(out[ctid])
			}
		}
	}
	return out
}

// keptCopies is c.Kept with the copies that only their nodes know of, and without those that do not exist. One that turns up after
// all is covered by [cluster.Container.KeepBelow].
func keptCopies(st *store.State, c cluster.Container, seen session.Snapshot, keepers []string, now time.Time) (out []cluster.KeptCopy) {
	for i, k := range c.Kept {
		n, known := st.Nodes().Get(k.Node)
		r := seen.Nodes[k.Node]
		absent := n.State == cluster.NodeOnline && r != nil && r.Info.Replicas && c.Migration == "" && !c.Replica.Promote && !holds(r, c, i)
		if !absent && (known || !k.Drop) {
			out = append(out, k)
		}
	}
	for _, node := range keepers {
		for _, k := range seen.Nodes[node].Replicas.Kept[c.CTID] {
			if c.KeptAs(node, k.Epoch) < 0 && k.Epoch < c.Epoch {
				out = append(out, cluster.KeptCopy{Node: node, Epoch: k.Epoch, At: now.UTC(), Found: st.FormatInForce() >= cluster.Format6})
			}
		}
		if h := seen.Nodes[node].ReplicaOf(c.CTID, now); c.KeepsReplica(node, h) && !c.KeepsStandby(node) {
			out = append(out, cluster.KeptCopy{Node: node, Epoch: h.Epoch, At: now.UTC(), Standby: true})
		}
	}
	return out
}

// holds tells whether a report has the copy c.Kept[i] in any form.
func holds(r *session.Report, c cluster.Container, i int) bool {
	meant := func(e cluster.Epoch) bool { return c.KeptAs(c.Kept[i].Node, e) == i }
	h := r.Replicas.Held[c.CTID]
	late, isLate := r.RecordOf(c.CTID, cluster.HeldWithoutRoot)
	return isLate && meant(late.Epoch) || c.Kept[i].Standby && h.Complete && h.Epoch <= c.Kept[i].Epoch ||
		slices.ContainsFunc(r.CopiesOf(c.CTID), func(cp cluster.CopyInfo) bool { return meant(cp.Epoch) }) ||
		slices.ContainsFunc(r.Replicas.Kept[c.CTID], func(k cluster.KeptReport) bool { return meant(k.Epoch) })
}
