package checkpoint

import (
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/secgroup"
)

// flowsUnit carries the flows whose answers a container's security groups let pass.
type flowsUnit struct {
	Flows []secgroup.Flow

	filters *secgroup.Filters
}

func (*flowsUnit) Name() string { return "group-flows" }

func (u *flowsUnit) Save(g *carry.Guest) (err error) {
	u.Flows, err = u.filters.Flows(g.Container.CTID)
	return err
}

func (u *flowsUnit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	return u.filters.AddFlows(g.Container.CTID, u.Flows)
}
