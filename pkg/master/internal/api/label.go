package api

import (
	"context"
	"maps"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// LabelNode implements the Cluster service. Containers whose rules no longer hold stay where they are until they are moved.
func (s *Server) LabelNode(ctx context.Context, r *vzpb.LabelNodeRequest) (*vzpb.NodeResponse, error) {
	for k, v := range r.Set {
		if err := cluster.ValidateLabel(k, v); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	return s.changeNode(ctx, "LabelNode", r, r.Name, func(st *store.State, n *cluster.Node, now time.Time) (bool, error) {
		if err := record.RequireFormat(st, cluster.Format2, "labels"); err != nil {
			return false, err
		}
		next, err := cluster.Relabel(n.Labels, r.Set, r.Remove)
		changed := !maps.Equal(next, n.Labels)
		n.Labels, n.Changed = next, now
		return changed, err
	})
}
