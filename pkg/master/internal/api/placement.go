package api

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// GetPlacement implements the Cluster service.
func (s *Server) GetPlacement(ctx context.Context, _ *vzpb.GetPlacementRequest) (*vzpb.PlacementResponse, error) {
	return read(ctx, s, s.placementResponse)
}

// SetPlacement implements the Cluster service. A share of memory applies at once, also to the containers that exist.
func (s *Server) SetPlacement(ctx context.Context, r *vzpb.SetPlacementRequest) (*vzpb.PlacementResponse, error) {
	var want cluster.PlacementSettings
	if err := decodeStrictly(r.SettingsJson, &want); err != nil {
		return nil, rpcerr.Invalid("settings", "", "not settings: "+err.Error(), "send cluster.PlacementSettings as JSON")
	}
	var warnings []string
	st, _, _, err := s.reserve(ctx, "SetPlacement", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		next, err := record.Placement(tx.State()).Take(want, r.Fields)
		if err == nil {
			err = record.RequireFormat(tx.State(), cluster.Format6, "the settings of placement")
		}
		if err == nil {
			warnings, err = tx.GuardSettings(next)
		}
		if err == nil {
			tx.Settings().Put(cluster.Setting{Name: cluster.SettingPlacement, Placement: &next, Changed: now})
		}
		return cluster.SettingPlacement, err
	})
	if err != nil {
		return nil, err
	}
	out, err := s.placementResponse(ctx, st)
	out.Warnings = warnings
	return out, err
}

func (s *Server) placementResponse(ctx context.Context, st *store.State) (*vzpb.PlacementResponse, error) {
	a := s.outlook(ctx, st)
	return withJSON(&vzpb.PlacementResponse{}, cluster.PlacementStatus{Settings: record.Placement(st), Checked: a.Checked.UTC(), Nodes: append([]cluster.NodeOutlook{}, a.Nodes...)})
}

// outlook is empty on a follower.
func (s *Server) outlook(ctx context.Context, st *store.State) *outlook.Answer {
	if t := s.term.Load(); t != nil {
		return t.Outlook.For(ctx, st)
	}
	return &outlook.Answer{}
}

// relaxOf reads the rules that a failover or a recovery may break.
func relaxOf(st *store.State, names []string) (kinds []cluster.RuleKind, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	for _, name := range names {
		kinds = append(kinds, cluster.RuleKind(name))
	}
	set, err := cluster.PlacementSettings{}.Take(cluster.PlacementSettings{Relax: kinds}, []string{cluster.FieldRelax})
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return set.Relax, record.RequireFormat(st, cluster.Format6, "--relax")
}
