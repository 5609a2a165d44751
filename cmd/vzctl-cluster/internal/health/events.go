package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func EventsCommand(a *app.Invocation) *cobra.Command {
	var follow bool
	var after uint64
	cmd := &cobra.Command{
		Use: "events [KIND[/ID]]", Short: "what has happened: when, by whom, and why", Args: app.Optional("KIND[/ID]"),
		Long: `what has happened: index, time, who, object, what and why, oldest first. The operand selects objects, such as node or container/101.
Each master keeps the last 10,000 events in memory; the audit log is the durable record. With --follow, -j writes one JSON object per line.`,
		Example: "  vzctl-cluster events --follow\n  vzctl-cluster events node/n1",
		RunE: func(cmd *cobra.Command, args []string) error {
			return events(cmd.Context(), a, strings.Join(args, ""), after, follow)
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until Ctrl-C")
	cmd.Flags().Uint64Var(&after, "after", 0, "only events after this `INDEX`")
	return cmd
}

func events(ctx context.Context, a *app.Invocation, object string, after uint64, follow bool) error {
	if cluster.AllDigits(object) {
		object = "container/" + object
	}
	list, all := (*client.Client).PastEvents, []cluster.Event{}
	if follow {
		list = (*client.Client).Events
	}
	for e, err := range list(a.Leader(), ctx, after) {
		switch {
		case ctx.Err() != nil && follow:
			return nil
		case ctx.Err() != nil:
			return cli.Errorf(cli.Interrupted, "interrupted")
		case errors.Is(err, client.ErrGap):
			a.Warn("events after index %d may be missing: the master no longer has them", after)
			continue
		case client.Is(err, cli.Unreachable):
			return cli.Errorf(cli.Unreachable, "%v, with --after %d", err, after)
		case err != nil || object != "" && !strings.HasPrefix(e.Object+"/", object+"/"):
		case a.JSON && !follow:
			all = append(all, e)
		default:
			err = printEvent(a, e)
		}
		if after = e.Index; err != nil {
			return err
		}
	}
	return a.Answer(all)
}

func printEvent(a *app.Invocation, e cluster.Event) error {
	if a.JSON {
		a.Printed = true
		return json.NewEncoder(a.Out).Encode(e)
	}
	if e.Why != "" {
		e.What += " (" + e.Why + ")"
	}
	_, err := fmt.Fprintf(a.Out, "%6d  %s  %-12s  %-14s  %s\n", e.Index, app.Stamp(e.Time), cli.Line(e.Who), cli.Line(e.Object), cli.Line(e.What))
	return err
}
