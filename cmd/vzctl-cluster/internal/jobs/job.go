// Package jobs has the commands that list, follow and cancel jobs.
package jobs

import (
	"context"
	"path"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// jobDoc is an operation in JSON: what is remembered of it, and the thing that it made or changed as it is now.
type jobDoc struct {
	cluster.Operation
	Container *lookup.ContainerDoc `json:"container,omitempty"`
	Migration *migration.Doc       `json:"migration,omitempty"`
	Job       *cluster.Job         `json:"job,omitempty"`
}

func Command(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "job", Short: "list, follow and cancel jobs and operations"}
	cmd.AddCommand(
		&cobra.Command{
			Use:   "show KEY|JOB",
			Short: "show the result of an operation or job",
			Long:  "show the result of the operation with this key, or of a job from 'job list'. NOT_FOUND (exit code 3): the cluster has not done it so far.",
			Args:  app.Operands("KEY"),
			RunE:  func(cmd *cobra.Command, args []string) error { return jobShow(cmd.Context(), a, args[0]) },
		},
		jobWaitCommand(a), jobListCommand(a), jobCancelCommand(a), jobLimitsCommand(a),
	)
	return cmd
}

func jobShow(ctx context.Context, a *app.Invocation, key string) error {
	if isJobID(key) {
		job, err := a.API().Job(ctx, key)
		return a.Report(err, job, "%s", follow.JobLine(job))
	}
	op, err := follow.Operation(ctx, a, key)
	if err != nil {
		return err
	}
	doc := jobDoc{Operation: op}
	state := ""
	switch subject := declared.Subject(op); {
	case declared.Job(op) == vzpb.Operation_MIGRATION:
		var m migration.Doc
		if m, err = migration.ByID(ctx, a, op.Object); err == nil {
			doc.Migration, state = &m, migration.Headline(m)
		}
	case declared.HasRecord(declared.Job(op)):
		var job cluster.Job
		if job, err = a.API().Job(ctx, subject); err == nil {
			doc.Job, state = &job, follow.JobLine(job)
		}
	case subject == "container/"+op.Object:
		var c lookup.ContainerDoc
		state = "the container is gone"
		if c, err = lookup.Container(ctx, a, op.Object); err == nil {
			doc.Container, state = &c, "container "+cli.Title(&c.Container)+" is "+string(c.State)+" on "+c.Node
		}
	}
	if err != nil && !client.Is(err, cli.NotFound) {
		return err
	}
	return a.Details(doc, app.Rows{
		{"key", op.Key}, {"operation", path.Base(op.Method)}, {"accepted", app.Stamp(op.Created)}, {"object", op.Object}, {"now", state},
	})
}

func jobCancelCommand(a *app.Invocation) *cobra.Command {
	o := app.Order{Wait: app.OrderWait}
	cmd := &cobra.Command{
		Use: "cancel JOB|KEY", Short: "abort a job", Args: app.Operands("JOB"),
		Long: `abort a job, named by its ID from 'job list' or by the key of the operation that started it.
A migration leaves its container on the source; after its commit the exit code is 4. A batch creates no more containers and gives no
more orders. A rebalancing plan starts no more moves.`,
		Example: "  vzctl-cluster job cancel migration/17",
		RunE:    func(cmd *cobra.Command, args []string) error { return follow.CancelJob(cmd.Context(), a, &o, args[0]) },
	}
	o.Register(cmd.Flags())
	cmd.Flags().BoolVar(&o.Detach, "detach", false, "don't wait until the nodes have cleaned up")
	return cmd
}
