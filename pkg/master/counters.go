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
		for c := range m.store.View().Containers().All() {
			if counters := seen.Nodes[c.Node].CountersOf(c.CTID); counters != nil && !yield(c, counters.After(c.Counters)) {
				return
			}
		}
	}
}
