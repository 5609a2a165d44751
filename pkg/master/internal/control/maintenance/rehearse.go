package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// A rehearsal tries each move of an evacuation's plan once. It writes no node's record, reserves nothing, and gives way to real jobs.

// moving selects the open jobs that are no rehearsals.
func moving(j *cluster.Maintenance) bool { return running(j) && j.Kind != cluster.Rehearsal }

// rehearsalOf returns the latest rehearsal that names a node.
func rehearsalOf(st *store.State, node string) (latest cluster.Maintenance, ok bool) {
	for job := range st.Maintenance().Where(func(j *cluster.Maintenance) bool {
		return j.Kind == cluster.Rehearsal && slices.Contains(j.Nodes, node)
	}) {
		if byNumber(job.ID, latest.ID) > 0 {
			latest, ok = job, true
		}
	}
	return latest, ok
}

// PlanRehearsal is [Controller.PlanEvacuation] for a rehearsal, which can start although some containers cannot move. A stored plan stays
// as it is.
func (ctl *Controller) PlanRehearsal(tx *placement.Txn, req cluster.Maintenance, s Survey, now time.Time) (cluster.Maintenance, error) {
	if err := record.RequireFormat(tx.State(), cluster.Format5, "--rehearse"); err != nil {
		return req, err
	}
	for _, node := range req.Nodes {
		if job, ok := rehearsalOf(tx.State(), node); ok && job.State.Open() {
			return req, rpcerr.RefuseForNow("node %s takes part in job %s (%s); follow that with '%[3]s --monitor', or end it with --cancel", node, JobID(job.ID), job.Summary())
		}
	}
	job, err := ctl.PlanEvacuation(tx, req, s, now)
	if err != nil {
		return job, err
	}
	for _, gw := range job.Gateways {
		job.Warn(cluster.CodeNotRehearsed, cluster.NetworkRef(gw.Network), "the handover of the gateway of network "+gw.Network+" is not rehearsed")
	}
	job.ID, job.Kind, job.Gateways = "", cluster.Rehearsal, nil
	if job.Count(cluster.MoveBlocked, cluster.MoveLeft) > 0 {
		job.Reason, job.Diagnostic = "", cluster.Diagnostic{} // the moves say it
	}
	for i := range job.Moves {
		switch mv := &job.Moves[i]; {
		case mv.State == cluster.MoveBlocked:
		case mv.State == cluster.MoveLeft:
			skip(mv, moveReason(mv).After("it would stay: "))
		case mv.Fallback == cluster.FallbackStop:
			skip(mv, moveReason(mv).After("it would be stopped: "))
		case mv.Mode == cluster.ModeRestart:
			skip(mv, moveReason(mv).After("it would be restarted: "))
		case slices.ContainsFunc(s.Blockers[mv.CTID], func(b cluster.Blocker) bool { return b.Code == cluster.BlockerSession }):
			skip(mv, about(mv, cluster.BlockerSession, "it has open sessions, which only the evacuation closes"))
		}
	}
	return job, nil
}

func skip(mv *cluster.PlannedMove, why diag.Message) { mark(mv, cluster.MoveSkipped, why) }

// giveWay ends a rehearsal once another job works on one of its nodes.
func (r *run) giveWay() {
	for _, node := range r.job.Nodes {
		if r.job.Kind == cluster.Rehearsal && idle(r.st, node) != nil {
			abort(r.job, cluster.JobCancelled, diag.Say(cluster.CodeCancelled, "cancelled: another job works on node %s", cluster.NodeRef(node)), r.now)
		}
	}
}

// rehearse queues the rehearsal of a pending move, or skips the move.
func (r *run) rehearse(mv *cluster.PlannedMove, bandwidth uint64) (cluster.Migration, error) {
	c, _ := r.tx.Containers().Get(mv.CTID)
	o := r.job.Options
	req := migration.Request{Target: mv.To, BWLimit: bandwidth, Job: JobID(r.job.ID), Audit: o.Audit, Rehearse: true}
	if !stopped(c) {
		req.MaxDowntime, req.Throttle, req.Twins = o.MaxDowntime, o.Throttle, o.Twins
	}
	defer r.tx.Relax(cluster.RuleKinds())() // the plan keeps them, but only once all its moves are made
	m, err := r.ctl.Mover.Enqueue(r.tx, c, req, r.now)
	switch {
	case rpcerr.Refused(err) && mv.Stage > 0:
		skip(mv, about(mv, cluster.CodeNotRehearsed, "it depends on moves of an earlier stage: "+rpcerr.Message(err)))
	case rpcerr.Refused(err):
		skip(mv, rpcerr.Reason(err))
	case err != nil:
		return m, err
	default:
		mv.State, mv.Mode, mv.Migration = cluster.MoveRunning, m.Mode, m.ID
	}
	return m, nil
}

// observeRehearsal is [run.observe] for a rehearsal.
func (r *run) observeRehearsal(mv *cluster.PlannedMove) {
	c, exists := r.st.Containers().Get(mv.CTID)
	m, begun := r.st.Migrations().Get(mv.Migration)
	mv.Actual = cluster.MoveCost{}
	if m.Closed {
		mv.Actual = cluster.MoveCost{Bytes: m.Stats.Moved(), Downtime: m.Stats.Frozen}
	}
	switch {
	case !begun && !exists:
		mark(mv, cluster.MoveGone, diag.Message{})
	case !begun && c.Node != mv.From:
		skip(mv, about(mv, cluster.CodeMoved, "it is on "+c.Node+" now"))
	case !begun:
		mv.State = cluster.MovePending
	case !m.Closed:
	case m.Rehearsed():
		mark(mv, cluster.MoveRehearsed, purpose(r.job.Kind, *mv))
	case migration.Cancelled(m):
		skip(mv, cmp.Or(jobReason(r.job), record.MigrationReason(m)))
	case m.WouldCommit && m.Stats.Lost == "":
		mark(mv, cluster.MoveFailed, about(mv, cluster.CodeUnknownOutcome, "node "+m.Source+" has not reported that it is running again"))
	default:
		mark(mv, cluster.MoveFailed, record.MigrationReason(m))
	}
}

// unrehearsed lists the moves that a rehearsal has not proved; empty if there are none.
func unrehearsed(job cluster.Maintenance) string {
	var items []string
	for _, mv := range job.Moves {
		if mv.State != cluster.MoveRehearsed && mv.State != cluster.MoveGone {
			items = append(items, fmt.Sprintf("%s %s: %s", label(mv), mv.State, mv.Reason))
		}
	}
	return brief(items)
}
