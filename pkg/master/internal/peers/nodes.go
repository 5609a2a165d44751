package peers

import (
	"context"
	"encoding/json"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ask makes one call to a node's agent.
func ask[Req, Resp any](ctx context.Context, c *Conns, n cluster.Node, timeout time.Duration,
	method func(vzpb.NodeClient, context.Context, Req, ...grpc.CallOption) (*Resp, error), req Req) (*Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := c.Ready(ctx, NodeAt(n))
	if err != nil {
		return nil, err
	}
	return method(vzpb.NewNodeClient(conn), ctx, req)
}

// checkLimit is how long an agent may take for a container's blockers. One of 8d99bff0 or earlier does not end its check by itself.
const checkLimit = 12 * time.Second

// Blockers asks a node what prevents a live migration of one of its containers. An older agent answers codes.Unimplemented. If the answer is
// late although the agent works, that is the blocker. warning is that of [cluster.CodeIdentityChanges].
func (c *Conns) Blockers(ctx context.Context, n cluster.Node, of cluster.Container) (found cluster.Blockers, warning string, err error) {
	out, err := ask(ctx, c, n, checkLimit, vzpb.NodeClient.Check, &vzpb.NodeCheckRequest{Ctid: of.CTID, SpecGen: of.SpecGen})
	if status.Code(err) == codes.DeadlineExceeded && ctx.Err() == nil {
		// Every agent refuses this at once.
		if _, probe := ask(ctx, c, n, 2*time.Second, vzpb.NodeClient.Check, &vzpb.NodeCheckRequest{}); status.Code(probe) == codes.InvalidArgument {
			return census.Late(checkLimit), "", nil
		}
	}
	if err == nil {
		err = json.Unmarshal(out.Json, &found)
	}
	return found, record.ClipText(out.GetWarning()), err
}

// SurveyGateway asks a node whether it can be a network's gateway, and who has the NAT addresses or, with count, which connections pass.
func (c *Conns) SurveyGateway(ctx context.Context, n cluster.Node, def cluster.NetworkDef, count bool) (s cluster.GatewaySurvey, err error) {
	def.Forwards = nil
	raw, err := json.Marshal(def)
	if err != nil {
		return s, err
	}
	out, err := ask(ctx, c, n, 5*time.Second, vzpb.NodeClient.SurveyGateway, &vzpb.SurveyGatewayRequest{Json: raw, Count: count})
	if err == nil {
		err = json.Unmarshal(out.Json, &s)
	}
	return s, err
}

// ProbeAddresses asks a node which addresses are in use on one of its networks. It returns their MAC addresses by address.
func (c *Conns) ProbeAddresses(ctx context.Context, n cluster.Node, p cluster.AddressProbe) (map[string]string, error) {
	raw, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	out, err := ask(ctx, c, n, 2*time.Second, vzpb.NodeClient.ProbeAddresses, &vzpb.ProbeAddressesRequest{Json: raw})
	return out.GetAnswered(), err
}
