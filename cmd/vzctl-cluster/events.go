package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) eventsCommand() *cobra.Command {
	var follow bool
	var after uint64
	cmd := &cobra.Command{
		Use: "events [KIND[/ID]]", Short: "what has happened: when, by whom, and why", Args: optional("KIND[/ID]"),
		Long: `what has happened: index, time, who, object, what and why, oldest first. The operand selects objects, such as node or container/101.
Each master keeps the last 10,000 events in memory; the audit log is the durable record. With --follow, -j writes one JSON object per line.`,
		Example: "  vzctl-cluster events --follow\n  vzctl-cluster events node/n1",
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			return a.events(cmd.Context(), strings.Join(args, ""), after, follow)
		}),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until Ctrl-C")
	cmd.Flags().Uint64Var(&after, "after", 0, "only events after this `INDEX`")
	return cmd
}

func (a *app) events(ctx context.Context, object string, after uint64, follow bool) error {
	if a.stale {
		return cli.Errorf(cli.Usage, "events needs the leader; leave --stale out")
	}
	if cluster.AllDigits(object) {
		object = "container/" + object
	}
	c, err := a.cluster()
	if err != nil {
		return err
	}
	open := func(ctx context.Context, stub vzpb.ClusterClient) (cli.Stream[*vzpb.WatchEventsResponse], error) {
		return stub.WatchEvents(ctx, &vzpb.WatchEventsRequest{After: after})
	}
	window, all := readTimeout, []cluster.Event{}
	if follow {
		window = mutateTimeout
	}
	err = cli.Watch(ctx, c, a.window(window), open, func(r *vzpb.WatchEventsResponse) (bool, error) {
		var events []cluster.Event
		if err := decode(r.Json, &events); err != nil {
			return true, err
		}
		if r.Gap {
			fmt.Fprintf(a.err, "warning: events after index %d may be missing: the master no longer has them\n", after)
		}
		for _, e := range events {
			after = e.Index
			if object != "" && !strings.HasPrefix(e.Object+"/", object+"/") {
				continue
			}
			if a.json && !follow {
				all = append(all, e)
			} else if err := a.printEvent(e); err != nil {
				return true, err
			}
		}
		return r.Current && !follow, nil
	})
	switch {
	case ctx.Err() != nil && follow:
		return nil
	case ctx.Err() != nil:
		return cli.Errorf(cli.Interrupted, "interrupted")
	case errors.Is(err, cli.ErrWatchLost):
		return cli.Errorf(cli.Unreachable, "no master sends events (%v); resume with --after %d", err, after)
	case err == nil && a.json:
		return a.document(all)
	}
	return err
}

func (a *app) printEvent(e cluster.Event) error {
	if a.json {
		a.printed = true
		return json.NewEncoder(a.out).Encode(e)
	}
	if e.Why != "" {
		e.What += " (" + e.Why + ")"
	}
	_, err := fmt.Fprintf(a.out, "%6d  %s  %-12s  %-14s  %s\n", e.Index, stamp(e.Time), cli.Line(e.Who), cli.Line(e.Object), cli.Line(e.What))
	return err
}
