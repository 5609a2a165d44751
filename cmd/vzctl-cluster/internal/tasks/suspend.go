package tasks

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/containers"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func SuspendCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "suspend CTID",
		Short: "save a container's processes to disk and end them",
		Long: `save a container's processes and memory to its node's disk and end them. It stays suspended, also when its host boots, until 'resume' or
'start'. 'stop --force' discards the saved memory. What blocks a live migration blocks this too: see 'check'.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return Run(cmd.Context(), a, &o, vzpb.ClusterClient.SuspendContainer, &vzpb.TaskRequest{OpKey: o.Key(), Name: args[0]})
		},
	}
	return o.Task(cmd)
}

func ResumeCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "resume CTID",
		Short: "continue a suspended container where it was",
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := lookup.Container(cmd.Context(), a, args[0])
			if err != nil {
				return err
			}
			if d.IsSuspended() && !o.DryRun {
				fmt.Fprintf(a.Err, "reading %s of saved memory\n", cli.HumanSize(d.Suspended.Bytes))
			} else if !d.IsSuspended() && d.State != cluster.ContainerRunning {
				return cli.Errorf(cli.Conflict, "container %s is %s, not suspended; 'start %s' boots it", cli.Title(&d.Container), d.State, d.CTID)
			}
			if d, err = containers.Start(cmd.Context(), a, &o, d.CTID); err != nil {
				return err
			}
			if o.DryRun {
				d = follow.Warned(a, d)
			}
			return follow.Done(a, &o, d, "resume", "runs on "+d.Node)
		},
	}
	o.RegisterWait(cmd.Flags(), 0)
	return cmd
}
