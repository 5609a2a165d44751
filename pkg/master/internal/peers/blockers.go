package peers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Blockers asks a node what prevents a live migration of one of its containers. An older agent answers codes.Unimplemented.
func (c *Conns) Blockers(ctx context.Context, n cluster.Node, of cluster.Container) (found cluster.Blockers, err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	conn, err := c.Ready(ctx, NodeAt(n))
	if err != nil {
		return nil, err
	}
	out, err := vzpb.NewNodeClient(conn).Check(ctx, &vzpb.NodeCheckRequest{Ctid: of.CTID, SpecGen: of.SpecGen})
	if err == nil {
		err = json.Unmarshal(out.Json, &found)
	}
	return found, err
}
