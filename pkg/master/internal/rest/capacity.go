package rest

import (
	"bytes"

	"github.com/vzcluster/vzcluster/internal/frontend/capacity"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
)

// CapacityQuery describes the containers to count.
type CapacityQuery struct {
	Spec cluster.Spec `json:"spec"`
}

// LossQuery names the nodes to do without.
type LossQuery struct {
	Nodes []string `json:"nodes"`
}

var room = exchange(func(c *call, q CapacityQuery) (none capacity.Room, err error) {
	var given []string
	if name := &q.Spec.Net.Name; *name != "" {
		if given = []string{cluster.FieldNetwork}; *name == cluster.DefaultNetwork {
			*name = ""
		}
	}
	spec, err := capacity.Hypothetical(&specflags.Flags{Spec: q.Spec})
	if err != nil {
		return none, err
	}
	return whatIf(c, func(snap scheduler.Snapshot) (capacity.Room, error) {
		set, err := c.server.cfg.Client.Placement(c.ctx)
		return capacity.For(snap, set.Settings, spec, given, maxCount), err
	})
})

var lose = exchange(func(c *call, q LossQuery) (none capacity.Loss, err error) {
	if len(q.Nodes) == 0 || len(q.Nodes) > cluster.MaxMaintenanceNodes {
		return none, invalidField("nodes", "nodes: name 1 to %d", cluster.MaxMaintenanceNodes)
	}
	return whatIf(c, func(snap scheduler.Snapshot) (capacity.Loss, error) { return capacity.Without(snap, q.Nodes) })
})

// whatIf answers a question about the scheduler's view of the cluster.
func whatIf[T any](c *call, answer func(scheduler.Snapshot) (T, error)) (none T, err error) {
	c.server.counting.Lock()
	defer c.server.counting.Unlock()
	text, err := c.server.cfg.Client.Dump(c.ctx)
	if err != nil {
		return none, err
	}
	snap, err := textfmt.Read(bytes.NewReader(text))
	if err != nil {
		return none, err
	}
	return answer(snap)
}
