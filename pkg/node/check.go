package node

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Checker is an optional interface of a [Runtime].
type Checker interface {
	// Blockers lists what prevents a live migration of a running container, without freezing it.
	Blockers(ctx context.Context, ctid string) (cluster.Blockers, error)
}

// Check implements the Node service.
func (s *server) Check(ctx context.Context, r *vzpb.NodeCheckRequest) (*vzpb.NodeCheckResponse, error) {
	if err := s.running(r.Ctid); err != nil {
		return nil, err
	}
	checker, ok := s.a.cfg.Runtime.(Checker)
	if !ok {
		return nil, status.Error(codes.Unimplemented, "this runtime cannot check containers")
	}
	found, err := checker.Blockers(ctx, r.Ctid)
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "check %s: %v", r.Ctid, err)
	}
	const maxBlockers = 100
	raw, err := json.Marshal(found[:min(len(found), maxBlockers)])
	return &vzpb.NodeCheckResponse{Json: raw}, err
}
