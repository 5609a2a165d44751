package client

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Placement returns the settings of placement, and whether each node could be emptied or lost. Masters of a release without those
// give the zero value, which is how they place.
func (c *Client) Placement(ctx context.Context) (cluster.PlacementStatus, error) {
	s, err := QueryRecord[cluster.PlacementStatus](ctx, c, vzpb.ClusterClient.GetPlacement, &vzpb.GetPlacementRequest{})
	if IsUnsupported(err) {
		return cluster.PlacementStatus{}, nil
	}
	return s, err
}
