package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/bulk"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/rebalance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func migrationJobs(st *store.State) (jobs []cluster.Job) {
	for m := range st.Migrations().All() {
		jobs = append(jobs, migrationJob(m))
	}
	return jobs
}

func migrationJob(m cluster.Migration) cluster.Job {
	job := cluster.Job{ID: "migration/" + m.ID, Total: 1, Reason: m.Reason, Diagnostic: record.MigrationReason(m).Diagnostic, Created: m.Created,
		Summary: fmt.Sprintf("%s from %s to %s", m.CTID, m.Source, m.Target)}
	if m.Rehearse {
		job.Summary = "rehearse " + job.Summary
	}
	switch {
	case m.Phase == cluster.PhasePending:
		job.State = cluster.JobQueued
	case m.Checking():
		job.State = cluster.JobRunning
		job.Summary += ": health check"
	case !m.Closed:
		job.State = cluster.JobRunning
		job.Summary += ": " + string(m.Phase)
	case m.Phase == cluster.PhaseDone && !m.Stats.NotStarted, m.Rehearsed():
		job.State, job.Done = cluster.JobDone, 1
	case migration.Cancelled(m):
		job.State = cluster.JobCancelled
	default:
		job.State = cluster.JobFailed
	}
	return job
}

func cancelMigration(t *Term, tx *store.Tx, id, by string, now time.Time) (func(), error) {
	return t.Queue.Cancel(tx, id, by, now)
}

func batchJobs(st *store.State) (jobs []cluster.Job) {
	for b := range st.Batches().All() {
		summary := "create " + b.Member(1) + " to " + b.Member(b.Count)
		if b.Action != "" {
			summary = strings.TrimSuffix(fmt.Sprintf("%s %d container(s) of %s", b.Action, b.Count, b.On), " of ")
		}
		if b.Reason == "" && b.Error != "" {
			b.Reason, b.Diagnostic = b.Error, cluster.Diagnostic{Code: cluster.CodePartial}
		}
		jobs = append(jobs, cluster.Job{ID: "batch/" + b.ID, State: b.State, Done: b.Ready, Total: b.Count, Reason: b.Reason,
			Diagnostic: b.Diagnostic, Created: b.Created, Summary: summary})
	}
	return jobs
}

func cancelBatch(_ *Term, tx *store.Tx, id, by string, now time.Time) (func(), error) {
	if b, _ := tx.Batches().Get(id); b.Action != "" {
		return nil, bulk.Cancel(tx, b, by, now)
	}
	return nil, provision.CancelBatch(tx, id, by, now)
}

func planJobs(st *store.State) (jobs []cluster.Job) {
	for p := range st.Plans().Where(func(p *cluster.Plan) bool { return p.State != cluster.PlanAdvised }) {
		job := cluster.Job{ID: "plan/" + p.ID, State: cluster.JobDone, Total: len(p.Steps), Reason: p.Reason, Diagnostic: p.Diagnostic,
			Created: p.Created, Summary: "rebalance: " + p.Cause}
		for _, s := range p.Steps {
			if s.State == cluster.StepDone {
				job.Done++
			}
			if job.Reason == "" {
				job.Reason, job.Diagnostic = s.Error, s.Diagnostic
			}
		}
		switch {
		case p.State == cluster.PlanRunning:
			job.State = cluster.JobRunning
		case p.State == cluster.PlanStopped:
			job.State = cluster.JobCancelled
		case job.Done < job.Total:
			job.State = cluster.JobFailed
		}
		jobs = append(jobs, job)
	}
	return jobs
}

// cancelPlan stops a plan. Its queued migrations are dropped; those in progress finish.
func cancelPlan(_ *Term, tx *store.Tx, id, by string, now time.Time) (func(), error) {
	p, err := openPlan(tx, id, "stop")
	if err != nil {
		return nil, err
	}
	rebalance.Finish(&p, cluster.PlanStopped, record.CancelledBy(by), now)
	tx.Plans().Put(p)
	return nil, nil
}
