package containers

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func DestroyCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var force bool
	cmd := &cobra.Command{
		Use:   "destroy CTID",
		Short: "destroy a container and all its files",
		Long:  "destroy a container and all its files, and end its forwarded ports. On a terminal you are asked first, unless --yes; a script is not asked.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return destroy(cmd.Context(), a, &o, args[0], force)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "destroy it even if it is running")
	o.RegisterWait(cmd.Flags(), app.OrderWait)
	return cmd
}

func destroy(ctx context.Context, a *app.Invocation, o *app.Order, name string, force bool) error {
	if a.Asks() && !o.DryRun {
		d, err := lookup.Container(ctx, a, name)
		if err != nil {
			return err
		}
		if err := a.Confirmed("Destroy container %s on %s and all its files?", cli.Title(&d.Container), d.Node); err != nil {
			return err
		}
		name = d.CTID
	}
	req := &vzpb.ContainerOpRequest{OpKey: o.Key(), Name: name, Force: force, DryRun: o.DryRun}
	d, err := follow.Submit(ctx, a, vzpb.ClusterClient.DestroyContainer, req)
	if client.Is(err, cli.NotFound) {
		if _, unknown := a.API().Outcome(ctx, o.Key()); unknown == nil { // an attempt whose answer was lost has done it
			return a.Result(map[string]any{"name": name, "op": o.Key()}, "container %s is gone", name)
		}
	}
	if err != nil {
		return err
	}
	a.WarnAll(d.Warnings)
	if !o.DryRun && !o.Detach {
		if err := follow.Gone(ctx, a, o, &d.Container); err != nil {
			return err
		}
	}
	return follow.Done(a, o, d, "destroy", "is gone")
}
