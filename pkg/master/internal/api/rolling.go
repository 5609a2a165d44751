package api

import (
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// StartRolling implements the Cluster service.
func (s *Server) StartRolling(ctx context.Context, r *vzpb.StartRollingRequest) (*vzpb.RollingResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	job := cluster.Rolling{Runner: r.OpKey, MaxUnavailable: int(r.MaxUnavailable), WaitReboot: r.WaitReboot, Rebalance: r.Rebalance,
		MinHealthy: time.Duration(r.MinHealthyNs), HealthTimeout: time.Duration(r.HealthTimeoutNs)}
	if job.Options, err = maintenanceOptions(st, r.Options); err != nil {
		return nil, err
	}
	if r.Window != "" {
		if job.Window, err = cluster.ParseWindow(r.Window, time.Duration(r.UtcOffsetSeconds)*time.Second); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	masters := s.peers.List(ctx, st)
	st, id, _, err := s.mutate(ctx, "StartRolling", r, func(tx *store.Tx, now time.Time) (string, error) {
		return t.Maintenance.StartRolling(tx, job, r.Nodes, masters, now)
	})
	if err != nil {
		return nil, err
	}
	return rollingResponse(st, id)
}

// GetRolling implements the Cluster service.
func (s *Server) GetRolling(ctx context.Context, r *vzpb.GetRollingRequest) (*vzpb.RollingResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	return rollingResponse(st, r.Id)
}

// ControlRolling implements the Cluster service.
func (s *Server) ControlRolling(ctx context.Context, r *vzpb.ControlRollingRequest) (*vzpb.RollingResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	var masters []cluster.MasterInfo
	if r.Action == "begin" {
		masters = s.peers.List(ctx, st)
	}
	st, id, _, err := s.mutate(ctx, "ControlRolling", r, func(tx *store.Tx, now time.Time) (string, error) {
		job, err := maintenance.FindRolling(tx.State(), r.Id)
		if err != nil {
			return "", err
		}
		switch r.Action {
		case "resume":
			return job.ID, maintenance.ResumeRolling(tx, job.ID, r.OpKey, now)
		case "cancel":
			return job.ID, maintenance.CancelRolling(tx, job.ID, callerOf(ctx).Name, now)
		case "begin":
			return job.ID, t.Maintenance.BeginWork(tx, job.ID, r.Runner, r.Node, masters, now)
		case "end":
			return job.ID, maintenance.EndWork(tx, job.ID, r.Runner, r.Node, r.Error, now)
		}
		return "", rpcerr.Invalid("action", r.Action, "not known", "use resume, cancel, begin or end")
	})
	if err != nil {
		return nil, err
	}
	return rollingResponse(st, id)
}

func rollingResponse(st *store.State, id string) (*vzpb.RollingResponse, error) {
	job, err := maintenance.FindRolling(st, id)
	if err != nil {
		return nil, err
	}
	b, err := record.Encode(job)
	return &vzpb.RollingResponse{Json: b}, err
}

func rollingJobs(st *store.State) (jobs []cluster.Job) {
	for r := range st.Rollings().All() {
		jobs = append(jobs, cluster.Job{ID: "rolling/" + r.ID, State: r.State, Summary: fmt.Sprintf("rolling maintenance of %d nodes", len(r.Nodes)),
			Done: len(r.At(cluster.RollingDone)), Total: len(r.Nodes), Reason: r.Reason, Created: r.Created})
	}
	return jobs
}

func cancelRolling(_ *Term, tx *store.Tx, id, by string, now time.Time) (func(), error) {
	return nil, maintenance.CancelRolling(tx, id, by, now)
}
