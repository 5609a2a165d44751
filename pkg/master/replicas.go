package master

import (
	"iter"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Replicas lists the containers that have or want a replica, or have kept copies. Only the leader has any.
func (m *Master) Replicas() iter.Seq2[cluster.Container, *cluster.ReplicaStatus] {
	return func(yield func(cluster.Container, *cluster.ReplicaStatus) bool) {
		t := m.api.Term()
		if t == nil {
			return
		}
		seen, _ := t.Registry.Snapshot()
		st, now := m.store.View(), time.Now()
		for c := range st.Containers().All() {
			if r := seen.ReplicaStatus(st, c, now, m.cfg.Leases); r != nil && !yield(c, r) {
				return
			}
		}
	}
}
