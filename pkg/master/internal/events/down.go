package events

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func crashes(old, next store.Table[cluster.Container]) (out []cluster.Event) {
	put, _ := next.Since(old)
	for _, c := range put {
		if c.Restarts.Crashes == 0 {
			continue
		}
		if before, ok := old.Get(c.CTID); ok && c.Restarts.Crashes > before.Restarts.Crashes {
			crash := c.Restarts.LastCrash
			out = append(out, cluster.Event{Index: uint64(next.Rev(c.CTID)), Time: crash.At, Object: "container/" + c.CTID, What: "crashed on " + crash.Node, Why: crash.How})
		}
	}
	return out
}

// presentStatus is containerStatus, but takes nothing for the present that an offline node has said.
func presentStatus(st *store.State, now time.Time) func(cluster.Container) status {
	return func(c cluster.Container) status {
		s := containerStatus(c)
		n, _ := st.Nodes().Get(c.Node)
		if n.State != cluster.NodeOffline {
			return s
		}
		if c.Status(n.State) == cluster.ContainerUnknown {
			s.what = "unknown on the offline node " + c.Node
		}
		if why := record.Stranded(st, c, n, now); why != "" && !c.Task.Open {
			s.why = why
		}
		return s
	}
}

// outages has an event for each container that should run on a node which has gone offline.
func outages(old, st *store.State, now time.Time) (out []cluster.Event) {
	put, _ := st.Nodes().Since(old.Nodes())
	for _, n := range put {
		if before, _ := old.Nodes().Get(n.Name); n.State != cluster.NodeOffline || before.State == cluster.NodeOffline {
			continue
		}
		for c := range st.ContainersOn(n.Name) {
			if record.Stranded(st, c, n, now) != "" {
				s := presentStatus(st, now)(c)
				out = append(out, cluster.Event{Index: uint64(st.Nodes().Rev(n.Name)), Time: n.Changed.UTC(), Object: "container/" + c.CTID, What: s.what, Why: s.why})
			}
		}
	}
	return out
}
