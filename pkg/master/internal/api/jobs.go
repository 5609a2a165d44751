package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// jobKind connects one kind of record to ListJobs and CancelJob.
type jobKind struct {
	list func(*store.State, session.Snapshot) []cluster.Job
	// cancel is called for a job that exists. logged, if not nil, runs once the transaction is stored.
	cancel func(t *Term, tx *store.Tx, number, by string, now time.Time) (logged func(), err error)
}

// jobKinds are by the first part of a job's ID, which is KIND/NUMBER.
var jobKinds = map[string]jobKind{
	"batch":       {stored(batchJobs), cancelBatch},
	"maintenance": {stored(maintenanceJobs), cancelMaintenance},
	"migration":   {stored(migrationJobs), cancelMigration},
	"plan":        {stored(planJobs), cancelPlan},
	"rolling":     {stored(rollingJobs), cancelRolling},
	"task":        {taskJobs, cancelTaskJob},
	"backup":      {dueBackupJobs, cancelDueBackup},
	"prune":       {pruneJobs, cancelPrune},
}

// stored adapts a kind whose records say everything.
func stored(list func(*store.State) []cluster.Job) func(*store.State, session.Snapshot) []cluster.Job {
	return func(st *store.State, _ session.Snapshot) []cluster.Job { return list(st) }
}

// findJob looks a job up by its ID, or by the key of the operation that started it.
func findJob(st *store.State, seen session.Snapshot, ref string) (cluster.Job, error) {
	op, isKey := st.Operations().Get(ref)
	if declared.HasRecord(declared.Job(op)) {
		ref, isKey = declared.Subject(op), false
	} else if id, ok := taskOpenedBy(st, op); ok {
		ref = id
	}
	name, _, _ := strings.Cut(ref, "/")
	if kind, ok := jobKinds[name]; ok {
		for _, job := range kind.list(st, seen) {
			if job.ID == ref {
				return job, nil
			}
		}
	}
	if isKey {
		return cluster.Job{}, rpcerr.Refuse("operation %s (%s) was committed when it was accepted and has no job", ref, op.Method)
	}
	return cluster.Job{}, rpcerr.NotFound("job %.140q: unknown; 'job list -a' shows the jobs", cluster.Ref{Kind: "job", Name: ref})
}

// ListJobs implements the Cluster service.
func (s *Server) ListJobs(ctx context.Context, r *vzpb.ListJobsRequest) (*vzpb.ListJobsResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if r.Id != "" {
		one, err := jobResponse(st, seen, r.Id)
		return &vzpb.ListJobsResponse{Jobs: []*vzpb.JobResponse{one}}, err
	}
	var jobs []cluster.Job
	for _, kind := range jobKinds {
		jobs = append(jobs, kind.list(st, seen)...)
	}
	slices.SortFunc(jobs, func(a, b cluster.Job) int { return cmp.Compare(a.ID, b.ID) })
	page := newPager(r.Page)
	var list []*vzpb.JobResponse
	for _, job := range jobs {
		if (r.All || job.State.Open()) && page.take(job.ID) {
			one, err := withJSON(&vzpb.JobResponse{}, job)
			if err != nil {
				return nil, err
			}
			list = append(list, one)
			page.weigh(one)
		}
	}
	return &vzpb.ListJobsResponse{Jobs: list, NextPageToken: page.next}, nil
}

// CancelJob implements the Cluster service.
func (s *Server) CancelJob(ctx context.Context, r *vzpb.CancelJobRequest) (*vzpb.JobResponse, error) {
	t, err := s.leader()
	if err != nil {
		return nil, err
	}
	var logged func()
	st, id, replayed, err := s.mutate(ctx, "CancelJob", r, func(tx *store.Tx, now time.Time) (string, error) {
		job, err := findJob(tx.State(), session.Snapshot{}, r.Id)
		if err != nil {
			return "", err
		}
		if err := mayCancel(ctx, tx, job.ID); err != nil {
			return "", err
		}
		kind, number, _ := strings.Cut(job.ID, "/")
		logged, err = jobKinds[kind].cancel(t, tx, number, callerOf(ctx).Name, now)
		return job.ID, err
	})
	if err != nil {
		return nil, err
	}
	if logged != nil && !replayed {
		logged()
	}
	return jobResponse(st, session.Snapshot{}, id)
}

func jobResponse(st *store.State, seen session.Snapshot, ref string) (*vzpb.JobResponse, error) {
	job, err := findJob(st, seen, ref)
	if err != nil {
		return nil, err
	}
	return withJSON(&vzpb.JobResponse{}, job)
}
