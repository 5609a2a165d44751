package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/schedule"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// describe adds what its node reports to a running job.
func describe(job *cluster.Job, st *store.State, node string, p *vzpb.Progress, wait vzpb.LockWait) {
	job.State = cluster.JobRunning
	switch n, _ := st.Nodes().Get(node); {
	case n.State != cluster.NodeOnline:
		job.Reason, job.Diagnostic = diag.Say(cluster.CodeWaiting, "waiting for its node %s, which is %s", cluster.NodeRef(node), n.State).Parts()
	case wait != vzpb.LockWait_LOCK_WAIT_UNSPECIFIED:
		job.Reason, job.Diagnostic = diag.About(cluster.CodeWaiting, cluster.Ref{}, record.ClipText(p.GetWhat())).Parts()
	case p.GetWhat() != "":
		job.Summary += ": " + record.ClipText(p.GetWhat())
	}
}

// taskJobs lists the latest task of each container.
func taskJobs(st *store.State, seen session.Snapshot) (jobs []cluster.Job) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Task.ID != 0 }) {
		t := c.Task
		job := cluster.Job{ID: c.TaskJob(), State: cluster.JobFailed, Total: 1, Reason: cmp.Or(t.Error, t.Warning), Diagnostic: t.Diagnostic, Created: t.Began,
			Summary: fmt.Sprintf("%s of %s", t.Title(), c.CTID)}
		if t.Repository != "" {
			job.Summary += " to " + t.Repository
		}
		switch {
		case t.Open:
			r := seen.Nodes[c.Node].TaskOf(c)
			describe(&job, st, c.Node, r.Progress, r.LockWait)
		case t.Error == "":
			job.State, job.Done = cluster.JobDone, 1
		case t.Cancelled():
			job.State = cluster.JobCancelled
		}
		jobs = append(jobs, job)
	}
	return jobs
}

// taskOpenedBy returns the ID of the job that op has begun, if that is its container's latest task.
func taskOpenedBy(st *store.State, op cluster.Operation) (id string, ok bool) {
	c, ok := st.Containers().Get(op.Object)
	return c.TaskJob(), ok && op.Opened(c.Task)
}

func cancelTaskJob(_ *Term, tx *store.Tx, number, by string, _ time.Time) (func(), error) {
	ctid, _, _ := strings.Cut(number, ".")
	c, _ := tx.Containers().Get(ctid)
	if !c.Task.Open {
		return nil, rpcerr.Refuse("job task/%s has ended", number)
	}
	record.CancelTask(tx.State(), &c, by)
	tx.Containers().Put(c)
	return nil, nil
}

// dueBackupJobs lists the scheduled backups that have not become tasks yet.
func dueBackupJobs(st *store.State, seen session.Snapshot) (jobs []cluster.Job) {
	due, _ := schedule.Queue(st, seen, time.Now())
	for _, d := range due {
		jobs = append(jobs, cluster.Job{ID: "backup/" + d.CTID, State: cluster.JobQueued, Total: 1, Reason: d.Wait, Created: d.Backups.Next,
			Diagnostic: cluster.Diagnostic{Code: cluster.CodeWaiting}, Summary: fmt.Sprintf("backup of %s to %s", d.CTID, d.Backups.Repository)})
	}
	return jobs
}

func cancelDueBackup(_ *Term, _ *store.Tx, ctid, _ string, _ time.Time) (func(), error) {
	return nil, rpcerr.Refuse("job backup/%s has not begun; %s or 'backup-schedule delete %s' drops it", ctid, cluster.ContainerRef(ctid).Do("backup-schedule set"), ctid)
}

// pruneJobs lists the prune of each repository that is due, or else the latest.
func pruneJobs(st *store.State, seen session.Snapshot) (jobs []cluster.Job) {
	if st.Repositories().Len() == 0 {
		return nil
	}
	now := time.Now()
	due, _ := schedule.Queue(st, seen, now)
	for r := range st.Repositories().All() {
		p := r.Prune
		job := cluster.Job{ID: schedule.PruneJob(r.Name), State: cluster.JobDone, Done: p.Applied, Total: len(p.Expiries), Created: p.Began,
			Summary: fmt.Sprintf("remove old backups from %s, on %s", r.Name, p.Node)}
		switch next := schedule.NextPrune(st, r, due, now); {
		case next != nil:
			job.State, job.Done, job.Total, job.Created = cluster.JobQueued, 0, len(next.Expiries), next.Since
			job.Reason, job.Diagnostic = diag.About(cluster.CodeWaiting, cluster.Ref{}, next.Wait).Parts()
			job.Summary = "remove old backups from " + r.Name
		case p.ID == 0:
			continue
		case p.Open:
			seen := seen.PruneOf(p)
			describe(&job, st, p.Node, seen.Progress, seen.LockWait)
		case p.Interrupted != "":
			job.State, job.Reason, job.Diagnostic = cluster.JobCancelled, p.Interrupted, cluster.Diagnostic{Code: cluster.CodeCancelled}
		case p.Error != "":
			job.State, job.Reason, job.Diagnostic = cluster.JobFailed, p.Error, cluster.Diagnostic{Code: cluster.CodePruneFailed}
		}
		jobs = append(jobs, job)
	}
	return jobs
}

func cancelPrune(_ *Term, tx *store.Tx, repository, by string, now time.Time) (func(), error) {
	return nil, schedule.CancelPrune(tx, repository, by, now)
}
