package api

import (
	"context"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// shutdown is the Shutdown service. The guard has checked that the caller names its own node.
type shutdown struct {
	vzpb.UnimplementedShutdownServer
	api *Server
}

func isShutdown(method string) bool {
	return strings.HasPrefix(method, "/"+vzpb.Shutdown_ServiceDesc.ServiceName+"/")
}

// EvacuateSelf starts the node's evacuation, or returns the one that is under way.
func (s *shutdown) EvacuateSelf(ctx context.Context, r *vzpb.EvacuateSelfRequest) (*vzpb.MaintenanceResponse, error) {
	st, seen, err := s.api.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if job, err := maintenance.Find(st, "", r.Node); err == nil && job.Kind == cluster.Evacuation && job.State.Open() {
		return maintenanceResponse(st, seen, job)
	}
	// A pause would leave the other containers to be stopped.
	request := &vzpb.EvacuateRequest{OpKey: r.OpKey, Nodes: []string{r.Node},
		Options: &vzpb.MaintenanceOptions{Fallback: r.Fallback, DeadlineNs: r.DeadlineNs, Reason: "host shutdown", IgnoreHealth: true}}
	return s.api.evacuate(ctx, "Evacuate", request, (*maintenance.Controller).SurveyBestEffort, (*maintenance.Controller).PlanEvacuation)
}

// GetEvacuation returns one of the node's jobs.
func (s *shutdown) GetEvacuation(ctx context.Context, r *vzpb.GetMaintenanceRequest) (*vzpb.MaintenanceResponse, error) {
	return s.api.GetMaintenance(ctx, r)
}
