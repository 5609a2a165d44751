package maintenance

import (
	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func RestoreNodeCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	req := &vzpb.RestoreNodeRequest{}
	modes := []string{cluster.RestoreToOrigin, cluster.RestoreRebalance, cluster.RestoreSkip}
	cmd := &cobra.Command{
		Use:   "restore NODE",
		Short: "return an evacuated node to service",
		Long: `uncordon an evacuated node, move containers to it, and start those that the evacuation has stopped.
In every mode the containers return that break a rule which the evacuation has relaxed.
Exit code 8: the node is in service, but some containers did not return; the command can be repeated.`,
		Example: "  vzctl-cluster restore n1 --to-origin",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return app.Hinted(cmd, otherRestores)
			}
			return app.Operands("NODE")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if action := maintenanceAction(cmd); action != "" {
				return controlMaintenance(a, cmd, &o, args, action)
			}
			for _, mode := range modes {
				if on, _ := cmd.Flags().GetBool(mode); on {
					req.Mode = mode
				}
			}
			if err := migration.CheckStandby(cmd.Context(), a, req.Options.Standby); err != nil {
				return err
			}
			req.OpKey, req.Node, req.DryRun = o.Key(), args[0], o.DryRun
			return notANode(submitMaintenance(cmd.Context(), a, &o, vzpb.ClusterClient.RestoreNode, req), args[0])
		},
	}
	f := cmd.Flags()
	f.Bool(cluster.RestoreToOrigin, false, "bring back the containers that were evacuated, and those that made room (the default)")
	f.Bool(cluster.RestoreRebalance, false, "bring the containers that even out the load best")
	f.Bool(cluster.RestoreSkip, false, "move nothing else")
	cmd.MarkFlagsMutuallyExclusive(modes...)
	req.Options = maintenanceFlags(f, cluster.FallbackLeave)
	registerMaintenanceActions(f)
	o.RegisterWait(f, 0)
	return cmd
}

const otherRestores = "'restore' takes one node; for a container use 'restore-backup FILE', 'snapshot restore CTID NAME', or 'import' with a vzdump archive"

// notANode names the other commands if the masters know no such node, or the operand cannot be one.
func notANode(err error, operand string) error {
	if client.Is(err, cli.NotFound) || client.Is(err, cli.Usage) && cluster.ValidateNodeName(operand) != nil {
		cli.AsError(err).Message += "; " + otherRestores
	}
	return err
}
