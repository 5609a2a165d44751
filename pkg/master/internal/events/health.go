package events

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// healthChecks has an event of the container for each check that has ended without finding it healthy.
func healthChecks(old, next store.Table[cluster.Migration]) (out []cluster.Event) {
	put, _ := next.Since(old)
	for _, m := range put {
		note, d := m.HealthNote()
		before, _ := old.Get(m.ID)
		if told, _ := before.HealthNote(); note != told {
			out = append(out, cluster.Event{Index: uint64(next.Rev(m.ID)), Time: m.Changed.UTC(), Object: "container/" + m.CTID,
				What: d.Code + " on " + m.Target, Why: "migration " + m.ID + ": " + m.Health.Detail})
		}
	}
	return out
}
