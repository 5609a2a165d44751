package master

import (
	"iter"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Counters lists the containers whose nodes report counters. Only the leader has any.
func (m *Master) Counters() iter.Seq2[cluster.Container, *cluster.Counters] {
	return func(yield func(cluster.Container, *cluster.Counters) bool) {
		t := m.api.Term()
		if t == nil {
			return
		}
		seen, _ := t.Registry.Snapshot()
		st, reporting := m.store.View(), map[string]bool{}
		for n := range st.Nodes().Values() {
			reporting[n.Name] = n.State.Reporting()
		}
		for c := range st.Containers().All() {
			if counters := seen.Nodes[c.Node].CountersOf(c.CTID); counters != nil && reporting[c.Node] && !yield(c, counters.After(c.Counters)) {
				return
			}
		}
	}
}
