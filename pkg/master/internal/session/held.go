package session

import (
	"cmp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// HeldCopy is the newest copy of a container that some node reports.
type HeldCopy struct {
	Node   string
	Epoch  cluster.Epoch
	Record *cluster.Container // if its node has described it
}

func heldBy(node string, r *Report, name cluster.CopyName) HeldCopy {
	h := HeldCopy{Node: node, Epoch: name.Epoch}
	for _, rec := range r.Inventory.Records[name.CTID] {
		h.Record = cmp.Or(h.Record, rec.Container)
	}
	return h
}

// Held lists the newest copy of each container that a node reports: after a restore they may hold some that the records have never known.
func (l *Registry) Held() map[string]HeldCopy {
	out := map[string]HeldCopy{}
	seen, _ := l.Snapshot()
	for node, r := range seen.Nodes {
		if r == nil {
			continue
		}
		for _, c := range r.Copies {
			if have, ok := out[c.CTID]; !ok || c.Epoch > have.Epoch {
				out[c.CTID] = heldBy(node, r, cluster.CopyName{CTID: c.CTID, Epoch: c.Epoch})
			}
		}
	}
	for node, r := range seen.Nodes { // a new container must not take these for its own either
		for _, name := range r.Standby() {
			out[name.CTID] = cmp.Or(out[name.CTID], heldBy(node, r, name))
		}
	}
	return out
}
