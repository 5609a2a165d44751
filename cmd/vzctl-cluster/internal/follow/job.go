package follow

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Operation asks for what is remembered under a key.
func Operation(ctx context.Context, a *app.Invocation, key string) (cluster.Operation, error) {
	if err := cluster.ValidateOpKey(key); err != nil {
		return cluster.Operation{}, specflags.Usage(err)
	}
	return a.API().Outcome(ctx, key)
}

func CancelJob(ctx context.Context, a *app.Invocation, o *app.Order, ref string) error {
	job, err := a.API().CancelJob(o.Keyed(ctx), ref)
	if err == nil && job.State.Open() && !o.Detach {
		job, err = Job(ctx, a, o, job.ID)
	}
	return a.Report(err, job, "%s", JobLine(job))
}

func JobLine(j cluster.Job) string {
	return strings.TrimSuffix(fmt.Sprintf("job %s (%s): %s, %d of %d done; %s", j.ID, j.Summary, j.State, j.Done, j.Total, j.Reason), "; ")
}

// Job waits until a job has ended.
func Job(ctx context.Context, a *app.Invocation, o *app.Order, ref string) (cluster.Job, error) {
	wctx, cancel := o.Limit(ctx)
	defer cancel()
	said := ""
	job, err := a.API().AwaitJob(wctx, ref, func(job cluster.Job) {
		if job.State.Open() && job.Total > 1 && job.Reason != "" && job.Reason != said {
			a.Note("%s", JobLine(job))
		}
		said = job.Reason
	})
	if errors.As(err, new(*cli.Error)) { // a refusal has no key: ref may be none
		return job, err
	}
	return job, o.Lost(ctx, err, "job "+ref)
}

// JobDone is [Job], and fails if that has not done all of its work.
func JobDone(ctx context.Context, a *app.Invocation, o *app.Order, ref string) (cluster.Job, error) {
	job, err := Job(ctx, a, o, ref)
	if err == nil && job.State != cluster.JobDone {
		err = &cli.Error{Code: cli.Partial, Op: o.Key(), Message: JobLine(job), Details: job}
	}
	return job, err
}
