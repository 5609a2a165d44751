package recovery

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/containers"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func HACommand(a *app.Invocation) *cobra.Command {
	return app.Parent("ha", "start containers elsewhere when their node dies",
		haStatusCommand(a), haSetCommand(a, false), haSetCommand(a, true))
}

func haStatusCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "what would happen if a node died now: each container with --ha, in the order of their starts",
		RunE: func(cmd *cobra.Command, _ []string) error {
			st, err := client.QueryRecord[cluster.HAStatus](cmd.Context(), a.API(), vzpb.ClusterClient.GetHA, &vzpb.GetHARequest{})
			if err != nil {
				return err
			}
			return haPrint(a, st)
		},
	}
}

// haSettled waits until every node that is online has followed: who works on the masters next must be able to rely on it.
func haSettled(ctx context.Context, a *app.Invocation, waiting []string) (cluster.HAStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Window(client.DefaultChangeTimeout))
	defer cancel()
	st, err := client.PollRecord(ctx, a.API(), vzpb.ClusterClient.GetHA, &vzpb.GetHARequest{}, func(st cluster.HAStatus) bool {
		waiting = st.Waiting
		return len(waiting) == 0
	})
	if err != nil && ctx.Err() != nil {
		err = cli.Errorf(cli.Partial, "it is recorded, but not yet applied by %s; 'ha status' tells when it is", strings.Join(waiting, ", "))
	}
	return st, err
}

func haPrint(a *app.Invocation, d cluster.HAStatus) error {
	state := "armed"
	if d.Disarmed {
		state = "disarmed since " + app.Stamp(d.Changed)
		if d.Reason != "" {
			state += ": " + d.Reason
		}
	}
	rows := app.Rows{{"fail-over", state}, {"voters", fmt.Sprint(d.Voters)}, {"starts after", d.Takeover.Round(100*time.Millisecond).String() + " of silence"}}
	rows.Add("not yet applied by", strings.Join(d.Waiting, " "))
	rows.Add("problem", d.Problems...)
	for _, c := range d.Containers {
		name := app.Title(c.CTID, c.Name)
		files := "storage " + c.Storage
		if c.Replica != nil {
			files = "replica " + containers.ReplicaText(*c.Replica)
		}
		text := fmt.Sprintf("%s, %s on %s, priority %d, %s, ", name, c.State, c.Node, c.Priority, files)
		switch {
		case c.Problem != "":
			text += "would stay down: " + c.Problem
		case c.Unchecked:
			text += "not checked yet"
		default:
			text += "could go to " + strings.Join(c.Others, " ") + app.When(c.MakeRoom, " after others have made room") +
				app.When(len(c.Relaxed) > 0, ", and "+scheduler.Step{Relaxed: c.Relaxed}.Why())
		}
		rows.Add("container", text)
	}
	rows.AddIf(d.Omitted > 0, "container", "and %d more; 'placement status' sums all up", d.Omitted)
	return a.Details(d, rows)
}

// haSetCommand makes ha arm or ha disarm.
func haSetCommand(a *app.Invocation, disarm bool) *cobra.Command {
	var o app.Order
	var reason string
	cmd := &cobra.Command{Use: "arm", Short: "turn automatic failover back on"}
	if disarm {
		cmd.Use, cmd.Short = "disarm", "turn automatic failover off until 'ha arm'"
		cmd.Long = "turn automatic failover off until 'ha arm', before work on the network or the masters. Nodes that receive this keep containers with --ha running\nwithout masters, as all others do. A node that dies meanwhile keeps its containers, also after 'ha arm', until its agent is back."
		cmd.Flags().StringVarP(&reason, "reason", "m", "", "the reason, shown to other users, `TEXT`")
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		req := &vzpb.SetHARequest{OpKey: o.Key(), Disarm: disarm, Reason: reason}
		d, err := client.SubmitRecord[cluster.HAStatus](cmd.Context(), a.API(), vzpb.ClusterClient.SetHA, req)
		if err == nil && len(d.Waiting) > 0 {
			d, err = haSettled(cmd.Context(), a, d.Waiting)
		}
		if disarm {
			return a.Report(err, o.Doc(d), "fail-over is disarmed: nothing is started elsewhere until 'ha arm'")
		}
		return a.Report(err, o.Doc(d), "fail-over is armed; containers with --ha: %d", len(d.Containers)+d.Omitted)
	}
	return o.Command(cmd)
}
