package replica

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// stillGiven is c.Given without the volumes that c's replica no longer has to keep.
func stillGiven(st *store.State, c cluster.Container, seen session.Snapshot, now time.Time) (out []cluster.GivenVolume) {
	for _, g := range c.Given {
		to, exists := st.Containers().Get(g.To)
		gone, _ := st.Gone().Get(g.To)
		_, has := to.Spec.Volume(g.As)
		h := seen.Nodes[to.Replica.Node].ReplicaOf(g.To, now)
		replicated := h.Of(to) && slices.Contains(h.Volumes, g.As) && h.Age >= 0 && h.Age < now.Sub(g.At)
		switch {
		case g.Lost:
		case !exists && gone.Condemns(gone.Epoch):
			continue
		case !exists || to.Failover.At.After(g.At) || to.Created.After(g.At):
			g.Lost = true
		case session.Settled(st, to, seen.Nodes[to.Node]) && (replicated || !has || to.Spec.Replica == ""):
			continue
		}
		out = append(out, g)
	}
	return out
}
