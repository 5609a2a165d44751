package api

import (
	"cmp"
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func forwardOf(protocol string, port, last, target uint32) cluster.Forward {
	if last == port {
		last = 0
	}
	return cluster.Forward{Protocol: cmp.Or(protocol, "tcp"), Port: int(port), LastPort: int(last), TargetPort: int(cmp.Or(target, port))}
}

// AddForward implements the Cluster service.
func (s *Server) AddForward(ctx context.Context, r *vzpb.AddForwardRequest) (*vzpb.ForwardResponse, error) {
	f := forwardOf(r.Protocol, r.Port, r.LastPort, r.TargetPort)
	st, _, _, err := s.mutate(ctx, "AddForward", r, func(tx *store.Tx, _ time.Time) (string, error) {
		return r.Network, networks.AddForward(tx, r.Network, r.Container, f)
	})
	if err != nil {
		return nil, err
	}
	def, _ := st.Networks().Get(r.Network)
	for _, stored := range record.Forwards(st, def) {
		if stored.Label() == f.Label() {
			return withJSON(&vzpb.ForwardResponse{Warning: s.awaitGateway(ctx, r.Network)}, stored)
		}
	}
	return nil, rpcerr.NotFound("network %s: port %s was forwarded, and has been withdrawn since", r.Network, f.Label())
}

// RemoveForward implements the Cluster service.
func (s *Server) RemoveForward(ctx context.Context, r *vzpb.RemoveForwardRequest) (*vzpb.RemoveForwardResponse, error) {
	_, _, _, err := s.mutate(ctx, "RemoveForward", r, func(tx *store.Tx, _ time.Time) (string, error) {
		return r.Network, networks.RemoveForward(tx, r.Network, forwardOf(r.Protocol, r.Port, r.LastPort, 0))
	})
	if err != nil {
		return nil, err
	}
	return &vzpb.RemoveForwardResponse{Warning: s.awaitGateway(ctx, r.Network)}, nil
}

// ListForwards implements the Cluster service.
func (s *Server) ListForwards(ctx context.Context, r *vzpb.ListForwardsRequest) (*vzpb.ListForwardsResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if _, ok := st.Networks().Get(r.Network); !ok && r.Network != "" && r.Network != cluster.DefaultNetwork {
		return nil, rpcerr.UnknownNetwork(r.Network)
	}
	var all []cluster.ForwardStatus
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return r.Network == "" || d.Name == r.Network }) {
		all = append(all, record.Forwards(st, def)...)
	}
	list, err := eachWithJSON[vzpb.ForwardResponse](all)
	return &vzpb.ListForwardsResponse{Forwards: list}, err
}
