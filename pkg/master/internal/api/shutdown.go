package api

import (
	"context"
	"github.com/vzcluster/vzcluster/pkg/store"
	"strings"
	"time"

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
	// A pause for a guest's health would leave the other containers to be stopped. One that protects other hosts too stays.
	if job, err := maintenance.Find(st, "", r.Node); err == nil && job.Kind == cluster.Evacuation && job.State.Open() {
		if len(job.Nodes) == 1 && job.Rolling == "" && !job.Options.IgnoreHealth && st.FormatInForce() >= cluster.Format6 {
			resume := &vzpb.ControlMaintenanceRequest{OpKey: r.OpKey + ".health", Id: job.ID, Action: "resume"}
			if st, _, _, err = s.api.mutate(ctx, "ControlMaintenance", resume, func(tx *store.Tx, now time.Time) (string, error) {
				maintenance.IgnoreHealth(tx, job.ID, now)
				return job.ID, nil
			}); err != nil {
				return nil, err
			}
		}
		return findMaintenance(st, seen, job.ID, "")
	}
	request := &vzpb.EvacuateRequest{OpKey: r.OpKey, Nodes: []string{r.Node},
		Options: &vzpb.MaintenanceOptions{Fallback: r.Fallback, DeadlineNs: r.DeadlineNs, Reason: "host shutdown", IgnoreHealth: true}}
	return s.api.evacuate(ctx, "Evacuate", request, (*maintenance.Controller).SurveyBestEffort, (*maintenance.Controller).PlanEvacuation)
}

// GetEvacuation returns one of the node's jobs.
func (s *shutdown) GetEvacuation(ctx context.Context, r *vzpb.GetMaintenanceRequest) (*vzpb.MaintenanceResponse, error) {
	return s.api.GetMaintenance(ctx, r)
}
