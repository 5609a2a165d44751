package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/rebalance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maintenanceOptions validates options and resolves the containers that they name.
func maintenanceOptions(st *store.State, in *vzpb.MaintenanceOptions) (cluster.MaintenanceOptions, error) {
	o := cluster.MaintenanceOptions{Fallback: cluster.Fallback(in.GetFallback()), MaxDowntime: time.Duration(in.GetMaxDowntimeNs()),
		BWLimit: in.GetBwlimit(), Parallel: int(in.GetParallel()), Deadline: time.Duration(in.GetDeadlineNs()),
		KeepSessions: in.GetKeepSessions(), Reason: record.ClipText(in.GetReason()), Overrides: map[string]cluster.Fallback{}}
	for name, policy := range in.GetOverrides() {
		c, ok := st.FindContainer(name)
		if !ok {
			return o, rpcerr.UnknownContainer(name)
		}
		if _, twice := o.Overrides[c.CTID]; twice {
			return o, rpcerr.Invalid("fallback", record.Label(c), "given by name and by CTID", "give one policy for each container")
		}
		o.Overrides[c.CTID] = cluster.Fallback(policy)
	}
	for _, kind := range in.GetRelax() {
		o.Relax = append(o.Relax, cluster.RuleKind(kind))
	}
	o.Relax = cluster.PlacementSettings{}.Relaxing(o.Relax)
	// Before format 5 no job makes room.
	o.NoMakeRoom = in.GetNoMakeRoom() && st.FormatInForce() >= cluster.Format5
	o.NoRetain = in.GetNoRetain() && st.FormatInForce() >= cluster.Format5         // nor retains copies
	o.Throttle = !in.GetNoThrottle() && st.FormatInForce() >= cluster.Format5      // nor throttles
	o.IgnoreHealth = in.GetIgnoreHealth() && st.FormatInForce() >= cluster.Format6 // before, no guest is checked
	if o.Audit = in.GetAudit(); o.Audit {
		if err := record.RequireFormat(st, cluster.Format5, "--audit"); err != nil {
			return o, err
		}
	}
	if in != nil && in.Standby != nil {
		if err := record.RequireFormat(st, cluster.Format6, "--standby"); err != nil {
			return o, err
		}
		o.Twins = new(*in.Standby)
	}
	if err := o.Validate(); err != nil || len(o.Relax) == 0 {
		return o, rpcerr.ToStatus(err)
	}
	return o, record.RequireFormat(st, cluster.Format5, "--relax")
}

// evacuationOptions adds the rules that the cluster's settings relax.
func evacuationOptions(st *store.State, in *vzpb.MaintenanceOptions) (cluster.MaintenanceOptions, error) {
	o, err := maintenanceOptions(st, in)
	o.Relax = record.Placement(st).Relaxing(o.Relax)
	return o, err
}

// freshTerm returns the term with a linearizable snapshot.
func (s *Server) freshTerm(ctx context.Context) (*Term, *store.State, error) {
	t, err := s.leader()
	if err != nil {
		return nil, nil, err
	}
	st, _, err := s.fresh(ctx)
	return t, st, err
}

// Evacuate implements the Cluster service.
func (s *Server) Evacuate(ctx context.Context, r *vzpb.EvacuateRequest) (*vzpb.MaintenanceResponse, error) {
	return s.evacuate(ctx, "Evacuate", r, (*maintenance.Controller).Survey, (*maintenance.Controller).PlanEvacuation)
}

// RehearseEvacuation implements the Cluster service.
func (s *Server) RehearseEvacuation(ctx context.Context, r *vzpb.EvacuateRequest) (*vzpb.MaintenanceResponse, error) {
	if r.Plan {
		return nil, rpcerr.Invalid("plan", "yes", "a rehearsal is not stored for later", "store the evacuation's plan, and rehearse that with apply")
	}
	return s.evacuate(ctx, "RehearseEvacuation", r, (*maintenance.Controller).Survey, (*maintenance.Controller).PlanRehearsal)
}

type surveyor func(*maintenance.Controller, context.Context, *store.State, []cluster.Container) (maintenance.Survey, error)

type evacuationPlanner func(*maintenance.Controller, *placement.Txn, cluster.Maintenance, maintenance.Survey, time.Time) (cluster.Maintenance, error)

func (s *Server) evacuate(ctx context.Context, method string, r *vzpb.EvacuateRequest, ask surveyor, planner evacuationPlanner) (*vzpb.MaintenanceResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	// A refusal is returned inside the transaction: the request may be the replay of one that has succeeded.
	var survey maintenance.Survey
	req, refusal := evacuation(st, r)
	if refusal == nil {
		survey, refusal = ask(t.Maintenance, ctx, st, maintenance.ContainersOn(st, req.Nodes))
	}
	plan := func(tx *placement.Txn, now time.Time) (cluster.Maintenance, error) {
		if refusal != nil {
			return req, refusal
		}
		if req.ID != "" {
			if stored, _ := tx.Maintenance().Get(req.ID); stored.State != cluster.JobPlanned {
				return req, rpcerr.Refuse("plan %s was applied or cancelled already; create a new one with '%s --plan'", req.ID, req.Summary())
			}
		}
		return planner(t.Maintenance, tx, req, survey, now)
	}
	t.Maintenance.Screen(ctx, survey, plan)
	return s.submit(ctx, method, r, r.Plan, plan)
}

// evacuation returns the stored plan, or the nodes and options, that r asks for.
func evacuation(st *store.State, r *vzpb.EvacuateRequest) (req cluster.Maintenance, err error) {
	switch {
	case r.Apply == "":
		req.Nodes = r.Nodes
		req.Options, err = evacuationOptions(st, r.Options)
	case r.Plan || proto.Size(r.Options) > 0:
		err = rpcerr.Invalid("apply", r.Apply, "a stored plan has its own options", "leave the others out, or create a new plan")
	default:
		req, err = maintenance.Find(st, r.Apply, "")
	}
	if err != nil {
		return req, err
	}
	if len(r.Nodes) > 0 && !slices.Equal(slices.Sorted(slices.Values(r.Nodes)), slices.Sorted(slices.Values(req.Nodes))) {
		return req, rpcerr.Refuse("plan %s is for '%s'; name those nodes, or none", req.ID, req.Summary())
	}
	_, err = maintenance.CheckEvacuation(st, req.Nodes)
	return req, err
}

// RestoreNode implements the Cluster service.
func (s *Server) RestoreNode(ctx context.Context, r *vzpb.RestoreNodeRequest) (*vzpb.MaintenanceResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	o, err := maintenanceOptions(st, r.Options)
	if err != nil {
		return nil, err
	}
	var survey maintenance.Survey
	wishes, refusal := returning(t, st, r)
	if refusal == nil {
		var containers []cluster.Container
		for _, w := range wishes {
			containers = append(containers, w.Container)
		}
		survey, refusal = t.Maintenance.Survey(ctx, st, containers)
	}
	plan := func(tx *placement.Txn, now time.Time) (cluster.Maintenance, error) {
		if refusal != nil {
			return cluster.Maintenance{}, refusal
		}
		return t.Maintenance.PlanRestore(tx, r.Node, wishes, o, survey, now)
	}
	t.Maintenance.Screen(ctx, survey, plan)
	return s.submit(ctx, "RestoreNode", r, false, plan)
}

// returning lists the containers that the mode of a restore moves.
func returning(t *Term, st *store.State, r *vzpb.RestoreNodeRequest) ([]maintenance.Wish, error) {
	n, err := maintenance.CheckRestore(st, r.Node)
	if err != nil {
		return nil, err
	}
	switch r.Mode {
	case "", cluster.RestoreToOrigin:
		return maintenance.Origins(st, n), nil
	case cluster.RestoreRebalance:
		return maintenance.Balancing(st, n, t.Rebalance.View(st, rebalance.Settings(st), placement.P95, time.Now())), nil
	case cluster.RestoreSkip:
		return nil, nil
	}
	return nil, rpcerr.Invalid("mode", r.Mode, "not known", "use to-origin, rebalance or skip")
}

// plannable is a request that has a dry run.
type plannable interface {
	keyed
	GetDryRun() bool
}

// submit plans a job and starts it, or only saves it, in one transaction.
func (s *Server) submit(ctx context.Context, method string, r plannable, saveOnly bool,
	plan func(*placement.Txn, time.Time) (cluster.Maintenance, error)) (*vzpb.MaintenanceResponse, error) {
	var job cluster.Maintenance
	st, id, _, err := s.reserve(ctx, method, r, func(_ *Term, tx *placement.Txn, now time.Time) (_ string, err error) {
		switch job, err = plan(tx, now); {
		case err != nil:
			return "", err
		case r.GetDryRun():
			return "", record.ErrDryRun
		case saveOnly:
			return maintenance.Save(tx.Tx, job), nil
		}
		return maintenance.Start(tx.Tx, job, now)
	})
	if errors.Is(err, record.ErrDryRun) {
		plan := maintenance.Status(s.store.View(), session.Snapshot{}, job, time.Now())
		if plan.Reason == "" && plan.Incomplete == "" {
			tried := []cluster.Maintenance{plan.Maintenance}
			plan.Incomplete = rpcerr.Message(s.refuseMoves(ctx, tried))
			plan.Maintenance = tried[0]
		}
		b, err := record.Encode(plan)
		return &vzpb.MaintenanceResponse{Json: b}, err
	}
	if err != nil {
		return nil, err
	}
	return findMaintenance(st, session.Snapshot{}, id, "")
}

// GetMaintenance implements the Cluster service.
func (s *Server) GetMaintenance(ctx context.Context, r *vzpb.GetMaintenanceRequest) (*vzpb.MaintenanceResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	return findMaintenance(st, seen, r.Id, r.Node)
}

// ControlMaintenance implements the Cluster service.
func (s *Server) ControlMaintenance(ctx context.Context, r *vzpb.ControlMaintenanceRequest) (*vzpb.MaintenanceResponse, error) {
	st, id, _, err := s.mutate(ctx, "ControlMaintenance", r, func(tx *store.Tx, now time.Time) (string, error) {
		job, err := maintenance.Find(tx.State(), r.Id, r.Node)
		if err != nil {
			return "", err
		}
		return job.ID, maintenance.Control(tx, job.ID, r.Action, callerOf(ctx).Name, now)
	})
	if err != nil {
		return nil, err
	}
	return findMaintenance(st, session.Snapshot{}, id, "")
}

func findMaintenance(st *store.State, seen session.Snapshot, id, node string) (*vzpb.MaintenanceResponse, error) {
	job, err := maintenance.Find(st, id, node)
	if err != nil {
		return nil, err
	}
	return maintenanceResponse(st, seen, job)
}

func maintenanceResponse(st *store.State, seen session.Snapshot, job cluster.Maintenance) (*vzpb.MaintenanceResponse, error) {
	return withJSON(&vzpb.MaintenanceResponse{}, maintenance.Status(st, seen, job, time.Now()))
}

func maintenanceJobs(st *store.State) (jobs []cluster.Job) {
	for m := range st.Maintenance().All() {
		if m.Paused && m.Reason == "" {
			m.Reason, m.Diagnostic = diag.Say(cluster.CodePaused, "paused").Parts()
		} else if m.Reason == "" && m.State.Open() {
			m.Reason, m.Diagnostic = diag.About(cluster.CodeWaiting, cluster.Ref{}, maintenance.Waits(m)).Parts()
		}
		jobs = append(jobs, cluster.Job{ID: maintenance.JobID(m.ID), State: m.State, Summary: m.Summary(), Reason: m.Reason, Diagnostic: m.Diagnostic,
			Done: m.Count(cluster.MoveDone, cluster.MoveFellBack, cluster.MoveGone, cluster.MoveRehearsed), Total: len(m.Moves), Created: m.Created})
	}
	return jobs
}

func cancelMaintenance(_ *Term, tx *store.Tx, id, by string, now time.Time) (func(), error) {
	return nil, maintenance.Control(tx, id, "cancel", by, now)
}
