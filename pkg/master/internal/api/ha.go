package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// votersFor counts the voters if the spec needs them.
func (s *Server) votersFor(ctx context.Context, spec cluster.Spec) (int, error) {
	if !spec.HA {
		return 0, nil
	}
	n, err := s.peers.Voters(ctx)
	if err != nil {
		return 0, rpcerr.ToStatus(fmt.Errorf("count the voters: %w", err))
	}
	return n, nil
}

// SetHA implements the Cluster service.
func (s *Server) SetHA(ctx context.Context, r *vzpb.SetHARequest) (*vzpb.HAStatusResponse, error) {
	if len(r.Reason) > 1024 {
		return nil, rpcerr.Invalid("reason", r.Reason, "longer than 1024 bytes", "shorten it")
	}
	_, _, _, err := s.mutate(ctx, "SetHA", r, func(tx *store.Tx, now time.Time) (string, error) {
		meta := tx.Meta()
		if meta.Format < cluster.Format2 {
			return "", rpcerr.Refuse("not all masters support high availability yet (format %d of the records); upgrade them first", meta.Format)
		}
		next := cluster.HASettings{Disarmed: r.Disarm, Reason: record.ClipText(r.Reason), Changed: now}
		if meta.HA.Disarmed != next.Disarmed || meta.HA.Reason != next.Reason {
			meta.HA = next
			tx.SetMeta(meta)
		}
		return "ha", nil
	})
	if err != nil {
		return nil, err
	}
	return s.GetHA(ctx, &vzpb.GetHARequest{})
}

// GetHA implements the Cluster service.
func (s *Server) GetHA(ctx context.Context, _ *vzpb.GetHARequest) (*vzpb.HAStatusResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	status, err := s.haStatus(ctx, st, s.outlook(ctx, st), seen, time.Now())
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	if status.Omitted = max(0, len(status.Containers)-maxHAContainers); status.Omitted > 0 {
		slices.SortStableFunc(status.Containers, func(a, b cluster.HAContainer) int { return min(len(b.Problem), 1) - min(len(a.Problem), 1) })
		status.Containers = status.Containers[:maxHAContainers]
	}
	return withJSON(&vzpb.HAStatusResponse{}, status)
}

// maxHAContainers fit into an answer.
const maxHAContainers = 10000

func (s *Server) haStatus(ctx context.Context, st *store.State, a *outlook.Answer, seen session.Snapshot, now time.Time) (status cluster.HAStatus, err error) {
	if _, err := s.leader(); err != nil {
		return status, err
	}
	voters, err := s.peers.Voters(ctx)
	if err != nil {
		return status, fmt.Errorf("count the voters: %w", err)
	}
	return ha.Status(st, a.Containers, seen, voters, now, s.cfg.Leases), nil
}
