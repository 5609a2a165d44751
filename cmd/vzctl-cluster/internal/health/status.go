// Package health has the commands that tell how the cluster is doing: status, verify, top, events and notify.
package health

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/openvz"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func StatusCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "status [CTID]",
		Short: "show the leader and the numbers of nodes, containers and migrations; with a CTID, vzctl's line about it",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return containerStatus(cmd.Context(), a, args[0])
			}
			return status(cmd.Context(), a)
		},
	}
}

func status(ctx context.Context, a *app.Invocation) error {
	resp, err := client.Query(ctx, a.API(), vzpb.ClusterClient.Status, &vzpb.StatusRequest{})
	s, err := client.Record[cluster.Status](resp, err)
	if err != nil {
		return err
	}
	masters := app.Texts(s.Masters, func(m cluster.Master) string { return fmt.Sprintf("%s (%s)", m.ID, m.APIAddr) })
	lines := app.Rows{
		{"leader", leaderText(s)},
		{"masters", strings.Join(masters, ", ")},
		{"nodes", app.Counts(s.Nodes)},
		{"gossip", app.When(len(s.Gossip) > 0, app.Counts(s.Gossip))}, // the master that answers may take no part
		{"containers", app.Counts(s.Containers)},
		{"migrations", fmt.Sprintf("%d open", s.Migrations)},
		{"templates", fmt.Sprint(s.Templates)},
		{"version", s.Version},
	}
	lines.Add("spare", outlookLines(s.Outlook)...)
	lines.Add("ALARM", s.Alarms...)
	return a.Details(json.RawMessage(resp.GetJson()), lines)
}

// outlookLines answers "can I lose any host?".
func outlookLines(o *cluster.Outlook) []string {
	switch {
	case o == nil || o.Nodes == 0:
		return nil
	case len(o.First) == 0:
		return []string{"any one node could be emptied" + app.When(o.Unchecked+o.Fallbacks == 0, " live") + ", or lost with a failover" +
			app.When(o.Fallbacks > 0, fmt.Sprintf("; %d container(s) would restart, stop or stay, by their --fallback", o.Fallbacks)) +
			app.When(o.Unchecked > 0, fmt.Sprintf(", unless one of %d unchecked container(s) has a blocker", o.Unchecked))}
	}
	lines := []string{fmt.Sprintf("of %d nodes, %d could not be emptied live and %d not fail over; see 'placement status'", o.Nodes, o.NotEmptied, o.NoFailover)}
	for _, n := range o.First {
		if p := n.Failover; p.Stuck > 0 {
			lines = append(lines, fmt.Sprintf("%s: no failover for %d of %d containers (%s)", n.Node, p.Stuck, p.Containers, p.Cause))
		}
		if p := n.Evacuation; p.Stuck > 0 {
			lines = append(lines, fmt.Sprintf("%s: no live move for %d of %d containers (%s)", n.Node, p.Stuck, p.Containers, p.Cause))
		}
	}
	return lines
}

// leaderText says who leads. Of a stale answer's leader only the address is known.
func leaderText(s cluster.Status) string {
	switch {
	case s.LeaderAddr == "":
		return "none known"
	case s.Term == 0:
		return fmt.Sprintf("%s (%s)", s.Leader, s.LeaderAddr)
	}
	return fmt.Sprintf("%s (%s), term %d, since %s", s.Leader, s.LeaderAddr, s.Term, app.Stamp(s.LedSince))
}

// containerStatus prints the line of vzctl status.
func containerStatus(ctx context.Context, a *app.Invocation, name string) error {
	d, err := lookup.Container(ctx, a, name)
	if err != nil {
		return err
	}
	a.Quiet = false // it is the answer
	return a.Result(d, "%s", openvz.StatusLine(name, &d.Container, d.NodeState))
}
