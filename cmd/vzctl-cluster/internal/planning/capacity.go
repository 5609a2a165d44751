package planning

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/capacity"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
)

func CapacityCommand(a *app.Invocation) *cobra.Command {
	var s specflags.Flags
	var lose []string
	cmd := &cobra.Command{
		Use:   "capacity [--cpus N] [--ram SIZE] [--diskspace SIZE] | --lose NODE[,NODE...]",
		Short: "how many more containers fit, or whether all still fit without a node",
		Long: `tell how many more containers of one kind fit and what runs out first, or with --lose whether the containers of a node would find room on the
others if it were gone (exit code 4: not all). It plans as 'evacuate' does, but containers count as restarted, so they need no
target that takes them live. Nothing is changed.`,
		Example: "  vzctl-cluster capacity --ram 1G --cpus 1\n  vzctl-cluster capacity --lose n2",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(lose) > 0 {
				if len(s.Fields)+len(s.Attach.Edits()) > 0 || s.Spec.Storage != "" {
					return app.Hinted(cmd, "--lose applies to the existing containers and cannot be combined with container parameters")
				}
				return showWithout(cmd.Context(), a, lose)
			}
			return showCapacity(cmd.Context(), a, &s)
		},
	}
	s.RegisterPlacement(cmd.Flags())
	cmd.Flags().StringSliceVar(&lose, "lose", nil, "what if these `NODE,...` were gone")
	return cmd
}

// model fetches the cluster as the scheduler sees it.
func model(ctx context.Context, a *app.Invocation) (scheduler.Snapshot, error) {
	text, err := a.API().Dump(ctx)
	if err != nil {
		return scheduler.Snapshot{}, err
	}
	return textfmt.Read(bytes.NewReader(text))
}

func showCapacity(ctx context.Context, a *app.Invocation, s *specflags.Flags) error {
	spec, err := capacity.Hypothetical(s)
	if err != nil {
		return err
	}
	snap, err := model(ctx, a)
	if err != nil {
		return err
	}
	set, err := a.API().Placement(ctx)
	if err != nil {
		return err
	}
	d := capacity.For(snap, set.Settings, spec, s.Fields, 0)
	return a.Result(d, "%d more containers with %s CPU(s), %s of memory and %s of disk fit; then: %s", d.Count,
		cli.FormatThousandths(spec.Resources.CPUMilli), cli.HumanSize(spec.Resources.MemoryBytes), cli.HumanSize(spec.Need().DiskBytes), d.Limits)
}

func showWithout(ctx context.Context, a *app.Invocation, nodes []string) error {
	snap, err := model(ctx, a)
	if err != nil {
		return err
	}
	d, err := capacity.Without(snap, nodes)
	if err != nil {
		return err
	}
	names := strings.Join(nodes, ", ")
	if d.Fits && len(d.MakeRoom) > 0 {
		return a.Result(d, "without %s everything still fits: its %d containers find room on the other nodes once %d more have moved; an evacuation makes those moves, a failover does not",
			names, d.Placed, len(d.MakeRoom))
	}
	if d.Fits {
		return a.Result(d, "without %s everything still fits: its %d containers find room on the other nodes", names, d.Placed)
	}
	var parts []string
	for _, s := range d.Homeless[:min(3, len(d.Homeless))] {
		parts = append(parts, fmt.Sprintf("%s: %s", s.Container, s.Why))
	}
	return app.Failed(cli.Conflict, d, "without %s %d of %d containers find no room: %s", names, len(d.Homeless), len(d.Homeless)+d.Placed, strings.Join(parts, "; "))
}

func DumpCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "dump",
		Short: "write the cluster as text, for 'simulate'",
		Long: `write the cluster as text to stdout: nodes, containers, their rules, and what they use. 'simulate -f FILE' plans on such a file without any
cluster; it can be edited before.`,
		Example: "  vzctl-cluster dump > cluster.txt",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.JSON {
				return app.Hinted(cmd, "the dump is text, not JSON")
			}
			text, err := a.API().Dump(cmd.Context())
			if err != nil {
				return err
			}
			_, err = a.Out.Write(text)
			return err
		},
	}
}
