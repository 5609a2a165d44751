package api

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ExplainPlacement implements the Cluster service: as if the container were placed anew now.
func (s *Server) ExplainPlacement(ctx context.Context, r *vzpb.ExplainPlacementRequest) (*vzpb.ExplainPlacementResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	c, ok := st.FindContainer(r.Name)
	if !ok {
		return nil, rpcerr.UnknownContainer(r.Name)
	}
	b, err := s.explain(ctx, c, false)
	return &vzpb.ExplainPlacementResponse{Json: b}, err
}

// explain returns a [cluster.Placement] as JSON. A container that is not created yet is not tied to its node's storage.
func (s *Server) explain(ctx context.Context, c cluster.Container, isNew bool) (b []byte, err error) {
	t, err := s.leader()
	if err != nil {
		return nil, err
	}
	r := placement.Request{Container: c}
	if isNew {
		r.Container = cluster.Container{Name: c.Name, Spec: c.Spec, Task: c.Task}
	}
	err = t.Allocator.Preview(ctx, func(tx *placement.Txn) (err error) {
		p := tx.Explain(r)
		p.CTID, p.Node = c.CTID, c.Node
		b, err = record.Encode(p)
		return err
	})
	return b, rpcerr.ToStatus(err)
}
