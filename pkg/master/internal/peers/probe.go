package peers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ProbeAddresses asks a node which addresses are in use on one of its networks. It returns their MAC addresses by address.
func (c *Conns) ProbeAddresses(ctx context.Context, n cluster.Node, p cluster.AddressProbe) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	raw, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	conn, err := c.Ready(ctx, NodeAt(n))
	if err != nil {
		return nil, err
	}
	out, err := vzpb.NewNodeClient(conn).ProbeAddresses(ctx, &vzpb.ProbeAddressesRequest{Json: raw})
	return out.GetAnswered(), err
}
