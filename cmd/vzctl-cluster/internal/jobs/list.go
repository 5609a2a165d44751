package jobs

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// isJobID tells a job's ID from an operation key, which has no slash.
func isJobID(ref string) bool { return strings.Contains(ref, "/") }

func jobListCommand(a *app.Invocation) *cobra.Command {
	var all bool
	cmd := &cobra.Command{Use: "list", Short: "list queued and running jobs, oldest first"}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "finished ones, too")
	type j = cluster.Job
	columns := []cli.Column[j]{
		{Name: "id", Title: "JOB", Help: "kind and number", Value: func(r j) any { return r.ID }},
		{Name: "state", Title: "STATE", Help: "queued, running, done, failed or cancelled", Value: func(r j) any { return string(r.State) }},
		{Name: "done", Title: "DONE", Help: "containers handled successfully", Right: true, Value: func(r j) any { return int64(r.Done) }},
		{Name: "total", Title: "TOTAL", Help: "containers in the job", Right: true, Value: func(r j) any { return int64(r.Total) }},
		{Name: "created", Title: "CREATED", Help: "when it was requested", Value: func(r j) any { return app.Stamp(r.Created) }},
		{Name: "summary", Title: "SUMMARY", Help: "what it does", Value: func(r j) any { return r.Summary }},
		{Name: "reason", Title: "REASON", Help: "why it waits, failed or was cancelled", Value: func(r j) any { return r.Reason }},
	}
	return app.Listing(a, cmd, columns, "id,state,done,total,created,summary,reason",
		func(ctx context.Context, _ []string, l *app.ListFlags) ([]cluster.Job, error) {
			jobs, err := client.Collect(a.API().Jobs(ctx, all))
			slices.SortStableFunc(jobs, func(x, y cluster.Job) int { return x.Created.Compare(y.Created) })
			l.Sort = cmp.Or(l.Sort, "created")
			return jobs, err
		})
}
