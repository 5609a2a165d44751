package recovery

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func AdoptCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "adopt CTID",
		Short: "make the record of a container that only nodes know",
		Long: "make the record of a container from that of a node: one that is newer than restored records, or was forgotten with its node. 'verify' lists\n" +
			"them as orphans. One that runs keeps running. Its parameters are the node's, so adopt only from hosts that you trust.\n" +
			"For a container that restored masters know, it accepts the bind mounts and host devices that its node names, or a later container in its place.",
		RunE: func(cmd *cobra.Command, args []string) error { return adopt(cmd.Context(), a, &o, args[0]) },
	})
}

func adopt(ctx context.Context, a *app.Invocation, o *app.Order, ctid string) error {
	d, err := follow.Submit(ctx, a, vzpb.ClusterClient.AdoptContainer, &vzpb.AdoptRequest{OpKey: o.Key(), Name: ctid})
	accepted := d
	if o.Wait = app.OrderWait; err == nil {
		d, err = follow.Container(ctx, a, o, d.CTID, "the search for it", func(c *cluster.Container) (bool, error) { return !c.Adopt || c.Reason != "", nil })
	}
	if err != nil {
		return err
	}
	d.Warnings, d.WarningDiagnostics = accepted.Warnings, accepted.WarningDiagnostics
	follow.Warned(a, d)
	if a.Warn("nodes do not know its forwarded ports and its backup schedule; check them"); d.ScheduleUnknown {
		a.Warn("none of its backups expires until 'backup-schedule set' or 'delete'")
	}
	if d.Untraced { // the reason names the failover
		return follow.Done(a, o, d, "", "has a record again, but "+d.Reason)
	}
	if d.Adopt || d.Missing {
		return follow.Done(a, o, d, "", fmt.Sprintf("has a record again (%s); 'copies %s' lists what it can go on from", d.Reason, d.CTID))
	}
	return follow.Done(a, o, d, "", fmt.Sprintf("is adopted, and is %s on %s", d.State, d.Node))
}
