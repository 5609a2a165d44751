package migration

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// CheckDoc is the result for one container.
type CheckDoc struct {
	CTID     string           `json:"ctid"`
	Name     string           `json:"name,omitempty"`
	Node     string           `json:"node"`
	Blockers cluster.Blockers `json:"blockers"`
	warned
}

func CheckCommand(a *app.Invocation) *cobra.Command {
	var node, to string
	cmd := &cobra.Command{
		Use:   "check {CTID | --node NODE}",
		Short: "list what prevents a live migration",
		Long: `list what prevents a live migration, with the process, the reason and a remedy. Nothing is frozen or changed.
Pids are those inside the container. Exit code 0: no blockers; 9: blockers were found.
A warning names files that are open for writing, and whose inode or device numbers would change.`,
		Example: "  vzctl-cluster check db1 --to n2\n  vzctl-cluster check --node n1",
		Args: func(cmd *cobra.Command, args []string) error {
			if node != "" {
				return app.Operands()(cmd, args)
			}
			return app.Operands("CTID")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return check(cmd.Context(), a, strings.Join(args, ""), node, to)
		},
		ValidArgsFunction: lookup.ByPosition(lookup.CompleteContainers(a)),
	}
	cmd.Flags().StringVar(&node, "node", "", "check every container on this `NODE`")
	cmd.Flags().StringVar(&to, "to", "", "also check that this `NODE` can take the container")
	return cmd
}

func check(ctx context.Context, a *app.Invocation, name, node, to string) error {
	containers, err := lookup.Containers(ctx, a, name, node)
	if err != nil {
		return err
	}
	docs, blocked := []CheckDoc{}, 0
	for _, c := range containers {
		blockers, warning, err := a.API().CheckWithWarning(ctx, c.CTID, to)
		if err != nil {
			return err
		}
		d := CheckDoc{CTID: c.CTID, Name: c.Name, Node: c.Node, Blockers: blockers}
		a.Print("%s", d.Text())
		d.warned = warnOfIdentity(a, c.CTID, warning)
		docs, blocked = append(docs, d), blocked+min(len(d.Blockers), 1)
	}
	if len(docs) == 0 {
		a.Say("no containers on %s", node)
	}
	if err := a.Answer(docs); err != nil || blocked == 0 {
		return err
	}
	return cli.Errorf(cli.Findings, "%d of %d container(s) cannot be moved live", blocked, len(docs))
}

func (d CheckDoc) Text() string {
	title := cli.Line("container " + app.Title(d.CTID, d.Name))
	if len(d.Blockers) == 0 {
		return title + ": no blockers\n"
	}
	var out strings.Builder
	fmt.Fprintf(&out, "%s:\n", title)
	for _, b := range d.Blockers {
		if b.Transient {
			b.Code += " (transient)"
		}
		if b.PID != 0 {
			b.Reason = fmt.Sprintf("process %d (%s) %s", b.PID, b.Command, b.Reason)
		}
		fmt.Fprintf(&out, "  %s\n    -> %s\n", cli.Line(b.Code+": "+b.Reason), cli.Line(b.Remedy))
	}
	return out.String()
}
