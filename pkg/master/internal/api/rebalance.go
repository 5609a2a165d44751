package api

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/rebalance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Rebalance implements the Cluster service. An operator's plan is about everything that the scheduler weighs, and neither cooldown nor
// budget bind it.
func (s *Server) Rebalance(ctx context.Context, r *vzpb.RebalanceRequest) (*vzpb.PlanResponse, error) {
	return s.plan(ctx, "Rebalance", r, cluster.PlanRunning)
}

// ProposeRebalance implements the Cluster service.
func (s *Server) ProposeRebalance(ctx context.Context, r *vzpb.RebalanceRequest) (*vzpb.PlanResponse, error) {
	return s.plan(ctx, "ProposeRebalance", r, cluster.PlanAdvised)
}

// plan makes an operator's plan, which begins in the given state.
func (s *Server) plan(ctx context.Context, method string, r *vzpb.RebalanceRequest, state cluster.PlanState) (*vzpb.PlanResponse, error) {
	if r.MinGain < 0 {
		return nil, rpcerr.Invalid("gain", strconv.FormatFloat(r.MinGain, 'g', -1, 64), "negative", "for example 0.01")
	}
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	if err := record.RequireFormat(st, cluster.Format2, "plans"); err != nil && !r.DryRun {
		return nil, err
	}
	plan := t.Rebalance.Propose(ctx, st, int(r.MaxMoves), r.MinGain)
	plan.Cause, plan.State = "requested by an operator", state
	if r.DryRun {
		tried := []cluster.Maintenance{{}}
		for _, step := range plan.Steps {
			tried[0].Moves = append(tried[0].Moves, cluster.PlannedMove{CTID: step.CTID, From: step.From, To: step.To, Mode: cluster.ModeAuto, State: cluster.MovePending})
		}
		refusal := s.refuseMoves(ctx, tried)
		plan.Warn(cluster.CodeUnchecked, cluster.Ref{}, tried[0].Warnings...)
		if err := t.Allocator.Preview(ctx, func(tx *placement.Txn) error {
			_, err := t.Rebalance.Store(tx.Tx, plan, time.Now())
			return cmp.Or(err, refusal)
		}); rpcerr.Refused(err) {
			plan.State, plan.Reason, plan.Diagnostic = cluster.PlanStopped, rpcerr.Message(err), diag.Of(err)
			plan.Warn(plan.Diagnostic.Code, plan.Diagnostic.Object, plan.Reason)
		} else if err != nil {
			return nil, rpcerr.ToStatus(err)
		}
		return withJSON(&vzpb.PlanResponse{}, plan)
	}
	st, id, _, err := s.mutate(ctx, method, r, func(tx *store.Tx, now time.Time) (string, error) {
		id, err := t.Rebalance.Store(tx, plan, now)
		return cmp.Or(id, declared.NoJob), err
	})
	if err != nil {
		return nil, err
	}
	if p, ok := st.Plans().Get(id); ok {
		return withJSON(&vzpb.PlanResponse{}, p)
	}
	plan.ID, plan.State, plan.Steps = "", cluster.PlanDone, nil
	return withJSON(&vzpb.PlanResponse{}, plan)
}

// SetRebalance implements the Cluster service.
func (s *Server) SetRebalance(ctx context.Context, r *vzpb.SetRebalanceRequest) (*vzpb.RebalanceStatusResponse, error) {
	var want cluster.Rebalance
	if err := json.Unmarshal(r.SettingsJson, &want); err != nil {
		return nil, rpcerr.Invalid("settings", "", "not settings: "+err.Error(), "send cluster.Rebalance as JSON")
	}
	_, _, _, err := s.mutate(ctx, "SetRebalance", r, func(tx *store.Tx, now time.Time) (string, error) {
		if err := record.RequireFormat(tx.State(), cluster.Format2, "settings"); err != nil {
			return "", err
		}
		set, ok := tx.Settings().Get(cluster.SettingRebalance)
		if !ok {
			set = cluster.Setting{Name: cluster.SettingRebalance, Rebalance: cluster.DefaultRebalance}
		}
		next, err := set.Rebalance.Take(want, r.Fields)
		if err != nil {
			return "", err
		}
		if next.NoThrottle {
			if err := record.RequireFormat(tx.State(), cluster.Format5, "throttle=false"); err != nil {
				return "", err
			}
		}
		if err := record.RequireFormat(tx.State(), cluster.Format6, "downtime"); err != nil && next.Downtime != 0 {
			return "", err
		}
		if next.Mode != cluster.RebalanceAuto {
			// What the cluster has begun by itself ends with the permission.
			for p := range tx.Plans().All() {
				if p.State == cluster.PlanRunning && p.Auto {
					rebalance.Finish(&p, cluster.PlanStopped, diag.Say(cluster.CodeCancelled, "automatic rebalancing was turned off"), now)
					tx.Plans().Put(p)
				}
			}
		}
		if slices.Contains(r.Fields, cluster.FieldMode) {
			set.Paused = ""
		}
		set.Rebalance, set.Changed = next, now
		tx.Settings().Put(set)
		return cluster.SettingRebalance, nil
	})
	if err != nil {
		return nil, err
	}
	return s.RebalanceStatus(ctx, &vzpb.RebalanceStatusRequest{})
}

// RebalanceStatus implements the Cluster service.
func (s *Server) RebalanceStatus(ctx context.Context, r *vzpb.RebalanceStatusRequest) (*vzpb.RebalanceStatusResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	out := cluster.RebalanceStatus{Settings: rebalance.Settings(st), Plans: []cluster.Plan{}}
	if t := s.term.Load(); t != nil {
		d, looked := t.Rebalance.Assessment()
		out.Verdict, out.Until, out.Waiting, out.Looked = d.Verdict, d.Until.UTC(), d.Waiting, looked
	}
	set, _ := st.Settings().Get(cluster.SettingRebalance)
	out.Paused = set.Paused
	out.Moved = balance.Remember(slices.Collect(st.Migrations().Values()), out.Settings, time.Now()).Moved
	for p := range st.Plans().All() {
		if p.State.Open() || r.History {
			out.Plans = append(out.Plans, p)
		}
	}
	slices.SortFunc(out.Plans, func(a, b cluster.Plan) int { return b.Created.Compare(a.Created) })
	return withJSON(&vzpb.RebalanceStatusResponse{}, out)
}

// ControlPlan implements the Cluster service.
func (s *Server) ControlPlan(ctx context.Context, r *vzpb.ControlPlanRequest) (*vzpb.PlanResponse, error) {
	if r.Action != "approve" && r.Action != "stop" {
		return nil, rpcerr.Invalid("action", r.Action, "not known", "use approve or stop")
	}
	st, id, _, err := s.mutate(ctx, "ControlPlan", r, func(tx *store.Tx, now time.Time) (string, error) {
		p, err := openPlan(tx, r.Id, r.Action)
		if err != nil {
			return "", err
		}
		if r.Action == "stop" {
			rebalance.Finish(&p, cluster.PlanStopped, diag.Say(cluster.CodeCancelled, "stopped by an operator"), now)
		} else if err := p.Move(cluster.PlanRunning, ""); err != nil {
			return "", err
		}
		p.Changed = now
		tx.Plans().Put(p)
		return p.ID, nil
	})
	if err != nil {
		return nil, err
	}
	p, ok := st.Plans().Get(id)
	if !ok {
		return nil, rpcerr.NotFound("plan %s: its record was deleted meanwhile", id)
	}
	return withJSON(&vzpb.PlanResponse{}, p)
}

// openPlan finds the plan that an action is about: the one that is named, or the only one that it can be.
func openPlan(tx *store.Tx, id, action string) (cluster.Plan, error) {
	var found []cluster.Plan
	for p := range tx.Plans().All() {
		fits := p.State == cluster.PlanAdvised || (action == "stop" && p.State == cluster.PlanRunning)
		switch {
		case id == "" && fits:
			found = append(found, p)
		case id != "" && p.ID == id && !fits:
			return p, rpcerr.Refuse("plan %s: it is %s, there is nothing to %s", id, p.State, action)
		case id != "" && p.ID == id:
			return p, nil
		}
	}
	switch {
	case id != "":
		return cluster.Plan{}, rpcerr.NotFound("plan %q: unknown; %s shows the plans", cluster.Ref{Kind: "plan", Name: id}, diag.Do("rebalance history"))
	case len(found) == 0:
		return cluster.Plan{}, rpcerr.Refuse("there is no plan to %s", action)
	case len(found) > 1:
		return cluster.Plan{}, rpcerr.Refuse("there are several plans to %s; name one", action)
	}
	return found[0], nil
}
