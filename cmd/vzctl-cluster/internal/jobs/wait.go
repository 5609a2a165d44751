package jobs

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/backups"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/maintenance"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/tasks"
	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func jobWaitCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "wait KEY|JOB",
		Short: "wait for an operation's result, as the command that began it would have",
		Args:  app.Operands("KEY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Op = args[0]
			return jobWait(cmd.Context(), a, &o)
		},
	}
	cmd.Flags().Var(app.DurationFlag(&o.Wait), "wait", "how long to wait (default: no limit)")
	return cmd
}

func jobWait(ctx context.Context, a *app.Invocation, o *app.Order) error {
	if isJobID(o.Op) {
		return jobResult(ctx, a, o, o.Op)
	}
	op, err := follow.Operation(ctx, a, o.Op)
	if err != nil {
		return err
	}
	switch job := declared.Job(op); {
	case job == vzpb.Operation_JOB_UNSAID:
		return cli.Errorf(cli.UnknownOutcome, "operation %s (%s) was accepted, but this program does not know when it ends; upgrade it", op.Key, op.Method)
	case job == vzpb.Operation_NONE:
		return jobShow(ctx, a, o.Op)
	case job == vzpb.Operation_MAINTENANCE:
		d, err := maintenance.Get(ctx, a, &vzpb.GetMaintenanceRequest{Id: op.Object})
		if err != nil {
			return err
		}
		return maintenance.Await(ctx, a, o, d)
	case declared.HasRecord(job):
		return jobResult(ctx, a, o, declared.Subject(op))
	case job == vzpb.Operation_TASK:
		return jobAwaitTask(ctx, a, o, op)
	}
	if now, err := a.API().Container(ctx, op.Object); err == nil && now.Created.After(op.Created) && declared.Job(op) != vzpb.Operation_DESTRUCTION {
		return cli.Errorf(cli.NotFound, "the container of operation %s is gone; another has the CTID %s now", op.Key, op.Object)
	}
	what := "the " + strings.ToLower(declared.Job(op).String()) + " of " + op.Object
	d, err := follow.Await(ctx, o, what, func(ctx context.Context) (client.ContainerStatus, error) { return a.API().AwaitOrder(ctx, op) })
	if err != nil {
		return err
	}
	for _, step := range []string{".start", ".restart"} { // of create --start and set --setmode restart
		if next, unknown := a.API().Outcome(ctx, op.Key+step); unknown == nil && next.Key != op.Key && next.Object == op.Object && declared.Job(op) <= vzpb.Operation_CHANGE {
			if err := jobWait(ctx, a, &app.Order{Op: next.Key, Wait: o.Wait}); err != nil {
				return cli.Partly(err, what+" is done", next.Key)
			}
			return nil
		}
	}
	result := "is " + string(d.State) + " on " + d.Node
	if declared.Job(op) == vzpb.Operation_DESTRUCTION {
		result = "is gone"
	} else if d.State == cluster.ContainerRunning {
		result = "runs on " + d.Node
	}
	return follow.Done(a, o, follow.Warned(a, d), what, result)
}

// jobResult waits for a job and prints how it ended.
func jobResult(ctx context.Context, a *app.Invocation, o *app.Order, ref string) error {
	if id, ok := strings.CutPrefix(ref, "migration/"); ok {
		d, err := migration.Follow(ctx, a, o, id)
		if err != nil {
			return err
		}
		return migration.Migrated(a, d)
	}
	job, err := follow.JobDone(ctx, a, o, ref)
	return a.Report(err, job, "%s", follow.JobLine(job))
}

// jobAwaitTask waits for the task that an operation has opened.
func jobAwaitTask(ctx context.Context, a *app.Invocation, o *app.Order, op cluster.Operation) error {
	d, err := lookup.Container(ctx, a, op.Object)
	if err != nil {
		return err
	}
	if d.Task, err = client.TaskOf(op, d.Container); err != nil {
		return err
	}
	if from := d.Task.Source; from.ID != "" {
		if d, err = follow.Restore(ctx, a, o, d); err != nil {
			return err
		}
		return backups.Restored(a, o, d, from)
	}
	return tasks.Finish(ctx, a, o, d)
}
