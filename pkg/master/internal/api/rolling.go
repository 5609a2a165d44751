package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// StartRolling implements the Cluster service.
func (s *Server) StartRolling(ctx context.Context, r *vzpb.StartRollingRequest) (*vzpb.RollingResponse, error) {
	return s.rolling(ctx, r, false)
}

// PlanRolling implements the Cluster service.
func (s *Server) PlanRolling(ctx context.Context, r *vzpb.StartRollingRequest) (*vzpb.RollingResponse, error) {
	return s.rolling(ctx, r, true)
}

func (s *Server) rolling(ctx context.Context, r *vzpb.StartRollingRequest, dryRun bool) (*vzpb.RollingResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	job := cluster.Rolling{Runner: r.OpKey, MaxUnavailable: int(r.MaxUnavailable), WaitReboot: r.WaitReboot, Rebalance: r.Rebalance,
		MinHealthy: time.Duration(r.MinHealthyNs), HealthTimeout: time.Duration(r.HealthTimeoutNs)}
	if job.Options, err = evacuationOptions(st, r.Options); err != nil {
		return nil, err
	}
	if r.Window != "" {
		if job.Window, err = cluster.ParseWindow(r.Window, time.Duration(r.UtcOffsetSeconds)*time.Second); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	masters := s.peers.List(ctx, st)
	var planned cluster.Rolling
	var plans []cluster.Maintenance
	refusal := t.Allocator.Preview(ctx, func(tx *placement.Txn) error {
		id, err := t.Maintenance.StartRolling(tx.Tx, job, r.Nodes, masters, time.Now().UTC())
		planned, _ = tx.Rollings().Get(id)
		planned.ID, planned.State = "", cluster.JobPlanned
		return err
	})
	if refusal == nil {
		plans, refusal = t.Maintenance.PlanRolling(ctx, st, job.Options, r.Nodes)
	}
	if refusal == nil {
		refusal = s.refuseMoves(ctx, plans)
	}
	if err = refusal; !dryRun {
		var id string
		// A refusal is returned inside the transaction: the request may be the replay of one that has succeeded.
		st, id, _, err = s.mutate(ctx, "StartRolling", r, func(tx *store.Tx, now time.Time) (string, error) {
			id, err := t.Maintenance.StartRolling(tx, job, r.Nodes, masters, now)
			return id, cmp.Or(err, refusal)
		})
		if err == nil {
			planned, err = maintenance.FindRolling(st, id)
		}
	}
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	limitMoves(plans)
	out := &vzpb.RollingResponse{}
	if out.Json, err = record.Encode(planned); err == nil && plans != nil {
		out.EvacuationsJson, err = record.Encode(plans)
	}
	return out, err
}

// limitMoves keeps the plans of a rolling job within the size of a message.
func limitMoves(plans []cluster.Maintenance) {
	const most = 3000
	for i, listed := 0, 0; i < len(plans); i++ {
		if listed += len(plans[i].Moves); listed > most {
			plans[i].Warn(cluster.CodeLimited, cluster.Ref{}, fmt.Sprintf("its %d moves are not listed", len(plans[i].Moves)))
			plans[i].Moves = nil
		}
	}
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
	o := r.Options
	if taken := (&vzpb.MaintenanceOptions{Fallback: o.GetFallback(), Overrides: o.GetOverrides(), Relax: o.GetRelax()}); proto.Size(o) > 0 && (r.Action != "resume" || !proto.Equal(o, taken)) {
		return nil, rpcerr.Invalid("options", r.Action, "only a resume takes any, and only fallback, overrides and relax", "leave the others out")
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
			o, err := maintenanceOptions(tx.State(), r.Options)
			return job.ID, cmp.Or(err, maintenance.ResumeRolling(tx, job.ID, r.OpKey, o, now))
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
	return withJSON(&vzpb.RollingResponse{}, job)
}

func rollingJobs(st *store.State) (jobs []cluster.Job) {
	for r := range st.Rollings().All() {
		jobs = append(jobs, cluster.Job{ID: "rolling/" + r.ID, State: r.State, Summary: fmt.Sprintf("rolling maintenance of %d nodes", len(r.Nodes)),
			Done: len(r.At(cluster.RollingDone)), Total: len(r.Nodes), Reason: r.Reason, Diagnostic: r.Diagnostic, Created: r.Created})
	}
	return jobs
}

func cancelRolling(_ *Term, tx *store.Tx, id, by string, now time.Time) (func(), error) {
	return nil, maintenance.CancelRolling(tx, id, by, now)
}
