// Package recovery has the commands for lost nodes and disks: failovers, copies and high availability.
package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func FailoverCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var hostOff bool
	var from string
	var relax []string
	cmd := &cobra.Command{
		Use:   "failover CTID",
		Short: "take a container over from its dead node or disk, with any of its copies",
		Long: "take a container over from a node that is offline or has lost its files, with its newest replica or from shared storage. It is started if it was running.\n" +
			"--from takes any other of its 'copies', also for a stopped container whose node works.\n" +
			"--max-data-loss does not apply: --dry-run tells what would be lost. The dead node's copy is kept until 'drop-kept'.\n" +
			"Other containers migrate first if that makes room. On a terminal you are asked first, unless --yes.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return failover(cmd.Context(), a, &o, args[0], from, relax, hostOff)
		},
	}
	cmd.Flags().BoolVar(&hostOff, "host-is-off", false, "confirm that the host is powered off; needed unless high availability fences the container")
	cmd.Flags().StringVar(&from, "from", "", "go on from this `COPY`: an ID or a kind that 'copies' lists")
	relaxFlag(cmd, &relax)
	o.RegisterWait(cmd.Flags(), app.OrderWait)
	return cmd
}

func relaxFlag(cmd *cobra.Command, relax *[]string) {
	cmd.Flags().Var(app.RulesFlag(func(k cluster.RuleKind) { *relax = append(*relax, string(k)) }), "relax",
		"break rules of anti-affinity, affinity or constraint where no plan keeps them, beside those of 'placement set relax'")
}

func failover(ctx context.Context, a *app.Invocation, o *app.Order, name, from string, relax []string, hostOff bool) error {
	if len(relax) > 0 {
		if err := a.Leader().RequireFormat(ctx, cluster.Format6, "--relax"); err != nil {
			return err
		}
	}
	if from != "" {
		if err := a.Leader().RequireFormat(ctx, cluster.Format6, "--from"); err != nil {
			return err
		}
	}
	if o.DryRun || o.Op == "" { // a repeated operation may have nothing left to plan
		d, err := follow.Submit(ctx, a, vzpb.ClusterClient.Failover, &vzpb.FailoverRequest{OpKey: app.NewKey(), Name: name, From: from, Relax: relax, DryRun: true})
		if err != nil {
			return err
		}
		p := cmp.Or(d.FailoverPlan, &cluster.FailoverPlan{})
		a.WarnAll(p.Warnings)
		text := fmt.Sprintf("container %s would go from %s to %s with %s", cli.Title(&d.Container), p.From, p.To, p.Data())
		refused := p.Unfenced != "" && !hostOff
		if d.DryRun = true; o.DryRun {
			if refused {
				text += "; that needs --host-is-off, since " + p.Unfenced
			}
			if i := slices.IndexFunc(p.WarningDiagnostics, func(d cluster.Diagnostic) bool { return d.Code == cluster.CodeStartRefused }); i >= 0 {
				return &cli.Error{Code: cli.Conflict, Message: text + "; it would not start there; nothing was changed", Details: d, Diagnostic: p.WarningDiagnostics[i]}
			}
			return a.Result(d, "%s; nothing was changed", text)
		}
		if !refused {
			if err := a.Confirmed("%s. Continue?", text); err != nil {
				return err
			}
		}
	}
	req := &vzpb.FailoverRequest{OpKey: o.Key(), Name: name, From: from, Relax: relax, HostIsOff: hostOff}
	resp, err := client.Submit(ctx, a.API().Untimed(), vzpb.ClusterClient.Failover, req) // it waits for moves that make room
	if err != nil {
		return err
	}
	d, err := lookup.ContainerOf(resp)
	if plan := d.FailoverPlan; err == nil && !o.Detach {
		d, err = awaitTakeover(ctx, a, o, d)
		d.FailoverPlan = plan
	}
	if err != nil {
		return err
	}
	data := cmp.Or(d.Failover.Data, "its files on shared storage")
	if p := d.FailoverPlan; p != nil && strings.HasPrefix(p.Copy, cluster.FromFound) {
		data = p.Data()
	}
	return follow.Done(a, o, d, "failover", fmt.Sprintf("is %s on %s, with %s", d.State, d.Node, data))
}

func awaitTakeover(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc) (lookup.ContainerDoc, error) {
	if d.Recovering() {
		return follow.Restore(ctx, a, &app.Order{Op: o.Key()}, d)
	}
	return follow.Container(ctx, a, o, d.CTID, "the failover of "+cli.Title(&d.Container), client.TakenOver(d.RunGen))
}

func DropKeptCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var node string
	cmd := &cobra.Command{
		Use:   "drop-kept CTID",
		Short: "remove the copies that a container's failovers have left behind",
		Long: "remove the copies that a container's failovers have left behind; 'show' has their paths. They may hold writes and snapshots that\n" +
			"the container lacks. On a terminal you are asked first, unless --yes.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirmed("Remove the kept copies of container %s on %s?", args[0], cmp.Or(node, "all nodes")); err != nil {
				return err
			}
			return follow.Apply(cmd.Context(), a, vzpb.ClusterClient.DropKept, &vzpb.DropKeptRequest{OpKey: o.Key(), Name: args[0], Node: node},
				"no longer needs its kept copies on "+cmp.Or(node, "all nodes")+"; 'show' lists each until its node has removed it")
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "only those on this `NODE`")
	return o.Command(cmd)
}
