package jobs

import (
	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func jobLimitsCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	req := &vzpb.SetMigrationLimitsRequest{}
	cmd := &cobra.Command{
		Use:   "limits [--in N] [--out N]",
		Short: "show or set how many migrations each node takes part in at a time",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var l *vzpb.MigrationLimits
			if req.Inbound+req.Outbound == 0 {
				l, err = client.Query(cmd.Context(), a.API(), vzpb.ClusterClient.GetMigrationLimits, &vzpb.GetMigrationLimitsRequest{})
			} else {
				req.OpKey = o.Key()
				l, err = client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.SetMigrationLimits, req)
			}
			return a.Report(err, cluster.MigrationLimits{Inbound: int(l.GetInbound()), Outbound: int(l.GetOutbound())},
				"per node: %d migrations in, %d out, 1 switchover", l.GetInbound(), l.GetOutbound())
		},
	}
	cmd.Flags().Var(app.Parsed("N", &req.Inbound, app.UpTo[uint32](cluster.MaxMigrationLimit)), "in", "incoming migrations per node, 1 to 64; initially 2")
	cmd.Flags().Var(app.Parsed("N", &req.Outbound, app.UpTo[uint32](cluster.MaxMigrationLimit)), "out", "outgoing migrations per node, 1 to 64; initially 2")
	return o.Command(cmd)
}
