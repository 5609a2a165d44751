package hosts

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func labelCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "label NODE KEY=VALUE|KEY-...",
		Short: "set or remove a node's labels, which placement rules refer to",
		Long: `set or remove a node's labels, which placement rules refer to: KEY=VALUE sets a label, KEY- removes it.
The label pool says to which pool the node belongs: it then takes only containers that were created for that pool. Containers whose rules no
longer hold stay where they are until they are moved; 'rebalance' shows what would move.`,
		Example: "  vzctl-cluster node label n1 rack=r1 disk=ssd\n  vzctl-cluster node label n1 disk-",
		Args:    app.AtLeast(2, "NODE and at least one KEY=VALUE or KEY- are needed"),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		set, del, err := cluster.ParseLabels(args[1:])
		if err != nil {
			return specflags.Usage(err)
		}
		req := &vzpb.LabelNodeRequest{OpKey: o.Key(), Name: args[0], Set: set, Remove: del}
		resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.LabelNode, req)
		d, unread := client.NodeOf(resp)
		a.WarnAll(resp.GetWarnings())
		return a.Report(cmp.Or(err, unread), o.Doc(d), "node %s has %s", d.Name, cmp.Or(labelText(d.Labels), "no labels"))
	}
	return o.Command(cmd)
}

// labelText writes labels as they are given.
func labelText(labels map[string]string) string { return app.Joined(app.Entries(labels, "%s=%s")) }

// cordonCommand makes node cordon or node uncordon.
func cordonCommand(a *app.Invocation, cordon bool) *cobra.Command {
	var o app.Order
	var reason string
	cmd := &cobra.Command{Use: "uncordon NODE", Short: "let a node take new containers again"}
	done := "takes new containers again"
	if cordon {
		done = "is cordoned: it takes no new containers"
		cmd.Use, cmd.Short = "cordon NODE", "place no new containers on a node; existing ones stay"
		cmd.Flags().StringVarP(&reason, "reason", "m", "", "the reason, shown to other users, `TEXT`")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := &vzpb.CordonNodeRequest{OpKey: o.Key(), Name: args[0], Cordon: cordon, Reason: reason}
		resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.CordonNode, req)
		d, unread := client.NodeOf(resp)
		a.WarnAll(resp.GetWarnings())
		return a.Report(cmp.Or(err, unread), o.Doc(d), "node %s %s", d.Name, done)
	}
	return o.Command(cmd)
}
