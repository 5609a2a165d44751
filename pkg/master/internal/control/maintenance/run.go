package maintenance

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// writesPerPass keeps a pass within the limits of a transaction. What it writes triggers the next one.
	writesPerPass = 16
	// abortGrace is how long an aborted job waits for migrations that could not be cancelled.
	abortGrace = time.Minute
)

// run is one pass over one job. It reads from st, and through tx only what it writes: a job has more containers than a transaction
// has preconditions.
type run struct {
	*planner
	st     *store.State
	seen   session.Snapshot
	writes int
	logs   []func()
}

func (r *run) spend() bool {
	r.writes++
	return r.writes <= writesPerPass
}

// advance takes every step of a job that is due.
func (ctl *Controller) advance(tx *placement.Txn, seen session.Snapshot, id string, now time.Time) (logged func(), err error) {
	job, ok := tx.Maintenance().Get(id)
	if !ok || !job.State.Open() {
		return nil, nil
	}
	was, r := job.Clone(), &run{planner: ctl.newPlanner(tx, &job, now), st: tx.State(), seen: seen}
	for i := range job.Moves {
		r.observe(&job.Moves[i])
	}
	r.giveWay()
	if d := job.Options.Deadline; d > 0 && now.Sub(job.Started) >= d {
		abort(&job, cluster.JobFailed, diag.Say(cluster.CodeDeadline, "the deadline of %v has passed", d), now)
	}
	switch settled := r.handOverGateways(); {
	case job.Abort.State != "":
		err = r.unwind()
	case pausedForHealth(job):
		r.dequeue()
	case !job.Paused && settled && !r.awaitsHealth():
		r.addArrivals()
		err = r.dispatch()
	}
	if err != nil {
		return nil, err
	}
	holdsRolling := job.Rolling != "" && pausedForHealth(job) // which would go on to the next node
	if job.Count(cluster.MovePending, cluster.MoveRunning) == 0 && !holdsRolling && !r.awaitsGateways() && (job.Abort.State != "" || r.startStopped() && !r.awaitsOthers()) {
		r.end()
	}
	if diag.Gate(&job, r.st.FormatInForce()); !reflect.DeepEqual(was, job) {
		job.Changed = now
		tx.Maintenance().Put(job)
	}
	return func() {
		for _, log := range r.logs {
			log()
		}
	}, nil
}

// arrivals returns the containers that have come to the nodes since the plan, by migrations that were already under way.
func (r *run) arrivals() []cluster.Container {
	known := map[string]bool{}
	for _, mv := range r.job.Moves {
		known[mv.CTID] = true
	}
	return slices.DeleteFunc(ContainersOn(r.st, r.job.Nodes), func(c cluster.Container) bool { return known[c.CTID] })
}

func (r *run) addArrivals() {
	if r.job.Kind != cluster.Evacuation {
		return
	}
	late := r.arrivals()
	if len(late) == 0 {
		return
	}
	for _, mv := range r.plan(Anywhere(late), true) {
		if mv.State == cluster.MoveBlocked {
			mv.State = cluster.MoveFailed
		}
		r.estimate(&mv)
		r.job.Moves = append(r.job.Moves, mv)
	}
}

// awaitsOthers reports whether an evacuation still depends on migrations that it has not started.
func (r *run) awaitsOthers() bool {
	if r.job.Kind != cluster.Evacuation {
		return false
	}
	for _, node := range r.job.Nodes {
		if slices.ContainsFunc(openMigrations(r.st, node), func(m cluster.Migration) bool { return !r.stalled(m) }) {
			return true
		}
	}
	return len(r.arrivals()) > 0
}

func abort(job *cluster.Maintenance, state cluster.JobState, why diag.Message, now time.Time) {
	if job.Abort.State == "" {
		job.Abort, job.Paused = cluster.MaintenanceAbort{State: state, Since: now}, false
		job.Reason, job.Diagnostic = why.Parts()
	}
}

// unwind drops the pending moves and cancels the migrations that are not committed.
func (r *run) unwind() error {
	for i := range r.job.Moves {
		mv := &r.job.Moves[i]
		if mv.State == cluster.MovePending {
			mark(mv, cluster.MoveLeft, jobReason(r.job))
		}
		if mv.State != cluster.MoveRunning {
			continue
		}
		switch m, _ := r.st.Migrations().Get(mv.Migration); {
		case m.Checking(): // that ends by itself
		case m.Phase.Decided() && cluster.Come(r.job.Abort.Since.Add(abortGrace), r.now, abortGrace):
			mark(mv, cluster.MoveFailed, diag.Say(cluster.CodeMoveFailed, "migration %s is still open (%s)", cluster.Ref{Kind: "migration", Name: m.ID}, m.Phase))
		case !m.Phase.Decided() && r.spend():
			logged, err := r.ctl.Mover.Cancel(r.tx.Tx, m.ID, JobID(r.job.ID), r.now)
			if err == nil {
				r.logs = append(r.logs, logged)
			} else if !rpcerr.Refused(err) {
				return err
			}
		}
	}
	return nil
}

// end closes the job and sets the state of its nodes.
func (r *run) end() {
	job := r.job
	why := cmp.Or(endUnhealthy(job), unfinished(*job), brief(r.brokenRules()))
	delete(r.ctl.nextReplan, job.ID)
	for _, name := range job.Nodes {
		n, ok := r.tx.Nodes().Get(name)
		if !ok || n.Maintenance.Job != job.ID {
			continue // removed meanwhile
		}
		m := &n.Maintenance
		switch {
		case job.Kind == cluster.Evacuation:
			if m.State = drainStateAfter(r.st, name, *job); m.State != cluster.NodeDrained {
				why = cmp.Or(why, gatewayNeeds(r.st, name), "a migration still depends on "+name)
			}
			if len(job.Moves) == 0 {
				m.Evacuations = slices.DeleteFunc(m.Evacuations, func(id string) bool { return id == job.ID })
			}
		case why == "":
			m.State, m.Evacuations = "", nil
		default:
			m.State = "" // the origins stay, for another restore
		}
		n.Changed = r.now
		r.tx.Nodes().Put(n)
	}
	if job.Paused = false; why == "" {
		job.State, job.Reason, job.Diagnostic = cluster.JobDone, "", cluster.Diagnostic{}
	} else {
		job.State = cmp.Or(job.Abort.State, cluster.JobFailed)
		job.Reason, job.Diagnostic = cmp.Or(jobReason(job), diag.Say(cluster.CodePartial, "%s", why)).Parts()
	}
	job.Abort = cluster.MaintenanceAbort{}
	r.logs = append(r.logs, func() {
		slog.Info("maintenance ended", "job", job.ID, "what", job.Summary(), "state", job.State, "reason", job.Reason)
	})
}

// unfinished lists what the job has not achieved; empty if nothing.
func unfinished(job cluster.Maintenance) string {
	if job.Kind == cluster.Rehearsal {
		return unrehearsed(job)
	}
	items := unfinishedGateways(job)
	for _, mv := range job.Moves {
		switch {
		case mv.State == cluster.MoveFailed || mv.State == cluster.MoveLeft && mv.RoomFor == "":
			items = append(items, fmt.Sprintf("%s %s: %s", label(mv), mv.State, mv.Reason))
		case mv.State == cluster.MoveFellBack && !mv.Committed:
			items = append(items, fmt.Sprintf("%s stays on %s, stopped", label(mv), mv.From))
		}
	}
	for _, s := range job.Starts {
		if s.State == cluster.JobFailed || s.State.Open() {
			items = append(items, fmt.Sprintf("%s was not started: %s", s.CTID, cmp.Or(s.Reason, job.Reason)))
		}
	}
	return brief(items)
}

// Control pauses, resumes or cancels a job. by names who asks.
func Control(tx *store.Tx, id, action, by string, now time.Time) error {
	job, _ := tx.Maintenance().Get(id)
	switch {
	case action != "pause" && action != "resume" && action != "cancel":
		return rpcerr.Invalid("action", action, "not known", "use pause, resume or cancel")
	case action == "cancel" && job.State == cluster.JobCancelled:
		return nil
	case action == "cancel" && job.State == cluster.JobPlanned:
		job.State = cluster.JobCancelled
		job.Reason, job.Diagnostic = record.CancelledBy(by).Parts()
	case !job.State.Open():
		return rpcerr.Refuse("job %s (%s) is %s, so there is nothing to %s; '%[2]s' starts a new one", JobID(id), job.Summary(), job.State, action)
	case action == "cancel":
		abort(&job, cluster.JobCancelled, record.CancelledBy(by), now)
	case job.Abort.State != "":
		return rpcerr.Refuse("job %s is ending: %s", JobID(id), job.Reason)
	default:
		if action == "resume" && pausedForHealth(job) {
			job.Reason, job.Diagnostic = "", cluster.Diagnostic{}
		}
		job.Paused = action == "pause"
		for i := range job.Moves {
			job.Moves[i].RefusedSince = time.Time{}
		}
	}
	job.Changed = now
	tx.Maintenance().Put(job)
	return nil
}
