package peers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SurveyGateway asks a node whether it can be a network's gateway, and who has the NAT addresses or, with count, which connections pass.
func (c *Conns) SurveyGateway(ctx context.Context, n cluster.Node, def cluster.NetworkDef, count bool) (s cluster.GatewaySurvey, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	def.Forwards = nil
	raw, err := json.Marshal(def)
	if err != nil {
		return s, err
	}
	conn, err := c.Ready(ctx, NodeAt(n))
	if err != nil {
		return s, err
	}
	out, err := vzpb.NewNodeClient(conn).SurveyGateway(ctx, &vzpb.SurveyGatewayRequest{Json: raw, Count: count})
	if err == nil {
		err = json.Unmarshal(out.Json, &s)
	}
	return s, err
}
