// Package tasks has the commands for snapshots, volumes and suspension, and follows a container's task.
package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Run opens a task, follows it as o says and prints its result.
func Run[Req client.Keyed](ctx context.Context, a *app.Invocation, o *app.Order, m client.Method[Req, *vzpb.ContainerResponse], req Req) error {
	d, err := follow.Submit(ctx, a, m, req)
	if err != nil {
		return err
	}
	if follow.Warned(a, d); o.Detach {
		return follow.Done(a, o, d, string(d.Task.Kind), "")
	}
	d.Warnings, d.WarningDiagnostics = nil, nil
	return Finish(ctx, a, o, d)
}

func Finish(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc) error {
	opened := d.Task
	d, err := follow.Task(ctx, a, o, d)
	if err != nil {
		return err
	}
	t := d.Task
	var result string
	switch opened.Kind {
	case cluster.TaskSuspend:
		result = fmt.Sprintf("is suspended on %s (%s)", d.Node, cli.HumanSize(t.Bytes))
	case cluster.TaskSnapshot:
		result = fmt.Sprintf("has the snapshot %s (%s%s)", t.Snapshot, cli.HumanSize(t.Bytes), PauseText(t))
	case cluster.TaskBackup:
		result = fmt.Sprintf("was backed up to %s as %.8s (%s added%s)", t.Repository, t.ResticID, cli.HumanSize(t.Bytes), PauseText(t))
	case cluster.TaskDeleteVolume:
		result = "has no volume " + t.Volume.Name + " any more"
	case cluster.TaskMoveVolume:
		result = "has the volume " + t.Volume.Name
		if d, err = finishMove(ctx, a, o, d); err != nil {
			return cli.Partly(err, fmt.Sprintf("container %s %s", cli.Title(&d.Container), result), o.Key())
		}
	case cluster.TaskRestoreSnapshot:
		if result = "was restored to the snapshot " + opened.Snapshot; opened.Rebuild != nil {
			result = "was rebuilt from " + opened.Rebuild.Template
		}
		result += app.When(d.Want == cluster.WantRunning, " and runs on "+d.Node)
	}
	return follow.Done(a, o, d, string(t.Kind), result)
}

func PauseText(t cluster.Task) string {
	if t.Pause == 0 {
		return ""
	}
	return ", paused for " + t.Pause.Round(100*time.Microsecond).String()
}

func CancelCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "cancel CTID",
		Short: "abort a container's backup, snapshot, suspension or restore",
		Long:  "abort a container's backup, snapshot, suspension or restore. One that is nearly done may still succeed. For a migration, see 'migrate --cancel'.",
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := follow.Submit(cmd.Context(), a, vzpb.ClusterClient.CancelTask, &vzpb.TaskRequest{OpKey: o.Key(), Name: args[0]})
			if err != nil {
				return err
			}
			m := a.NewMeter()
			end, err := a.API().AwaitTask(cmd.Context(), d.Container, m.Show)
			m.Close()
			switch err = o.Lost(cmd.Context(), err, "the "+d.Task.Title()+" of "+cli.Title(&d.Container)); {
			case err != nil && (d.Task.Kind != cluster.TaskImport || !slices.Contains([]cli.Code{cli.NotFound, cli.Conflict}, cli.AsError(err).Code)):
				return err
			case err == nil && end.Task.Error == "":
				return cli.Errorf(cli.Conflict, "container %s: its %s was done before it could be cancelled", cli.Title(&d.Container), d.Task.Title())
			case err == nil:
				d.ContainerStatus = client.ContainerStatus{Container: end}
			}
			return follow.Done(a, &o, d, "cancel", "has no "+d.Task.Title()+" under way any more")
		},
	})
}
