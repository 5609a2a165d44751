package planning

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// PlacementCommand makes placement status and placement set.
func PlacementCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("placement", "whether any node could be emptied or lost, and what placement promises", placementStatusCommand(a), placementSetCommand(a))
}

func placementStatusCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show for each node whether it could be emptied live, and whether its containers with --ha could fail over",
		RunE: func(cmd *cobra.Command, _ []string) error {
			st, err := client.QueryRecord[cluster.PlacementStatus](cmd.Context(), a.API(), vzpb.ClusterClient.GetPlacement, &vzpb.GetPlacementRequest{})
			if err != nil {
				return err
			}
			g := app.NewGrid("NODE", "EVACUATION", "FAILOVER", "WHY")
			for _, n := range st.Nodes {
				g.Add(n.Node, prospectText(n.Evacuation), prospectText(n.Failover), cmp.Or(n.Failover.Reason, n.Evacuation.Reason))
			}
			a.Print("%s\n%s", append(placementRows(st.Settings), [2]string{"checked", cmp.Or(app.Stamp(st.Checked), "not yet: the leader is new")}), g)
			return a.Answer(st)
		},
	}
}

func prospectText(p cluster.Prospect) string {
	switch {
	case p.Containers == 0:
		return "nothing to move"
	case p.Stuck > 0:
		return fmt.Sprintf("no: %d of %d (%s)", p.Stuck, p.Containers, p.Cause)
	}
	text := "yes"
	note := func(n int, what string) { text += app.When(n > 0, fmt.Sprintf(", %d %s", n, what)) }
	note(p.MakeRoom, "making room")
	note(p.Relaxed, "breaking a rule")
	note(p.Fallbacks, "by --fallback")
	note(p.Unchecked, "unchecked")
	return text
}

func placementRows(s cluster.PlacementSettings) app.Rows {
	return app.Rows{
		{"ram-guarantee", fmt.Sprintf("%d%% of --ram", s.RAMGuarantee)}, {"spare-nodes", strconv.Itoa(s.SpareNodes)},
		{"relax", cmp.Or(strings.Join(app.Texts(s.Relax, func(k cluster.RuleKind) string { return string(k) }), ","), "none")},
	}
}

func placementSetCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "configure memory guarantees, a spare node, and the rules that may be broken",
		Long: `configure what placement promises:
ram-guarantee=N%: the share of --ram that is reserved for each container without --ram-guarantee, also for existing ones (default 100%);
spare-nodes=0|1: with 1, refuse a command after which a node could not be emptied live, or a container could not fail over (default 0);
relax=RULE,...|none: failovers, recoveries and evacuations break anti-affinity, affinity or constraint where no plan keeps them (default none).`,
		Example: "  vzctl-cluster placement set ram-guarantee=25%\n  vzctl-cluster placement set spare-nodes=1 relax=anti-affinity",
		Args:    app.AtLeast(1, "KEY=VALUE missing; there are ram-guarantee, spare-nodes and relax"),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		set, fields, err := parsePlacement(args)
		if err != nil {
			return specflags.Usage(err)
		}
		body, err := json.Marshal(set)
		if err != nil {
			return err
		}
		resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.SetPlacement, &vzpb.SetPlacementRequest{OpKey: o.Key(), SettingsJson: body, Fields: fields})
		st, err := client.Record[cluster.PlacementStatus](resp, err)
		if err != nil {
			return err
		}
		a.WarnAll(resp.GetWarnings())
		return a.Details(st, placementRows(st.Settings))
	}
	return o.Command(cmd)
}

func parsePlacement(args []string) (set cluster.PlacementSettings, fields []string, err error) {
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok || value == "" {
			return set, nil, &cluster.InvalidError{What: "setting", Got: arg, Why: "not KEY=VALUE", Do: "for example ram-guarantee=25%"}
		}
		field := strings.ReplaceAll(key, "-", "_")
		switch field {
		case cluster.FieldRAMGuarantee:
			if set.RAMGuarantee, err = strconv.Atoi(strings.TrimSuffix(value, "%")); err != nil {
				return set, nil, &cluster.InvalidError{What: key, Got: value, Why: "not a whole number of per cent", Do: "for example ram-guarantee=25%"}
			}
		case cluster.FieldSpareNodes:
			if set.SpareNodes, err = strconv.Atoi(value); err != nil {
				return set, nil, &cluster.InvalidError{What: key, Got: value, Why: "not a number", Do: "use 0 or 1"}
			}
		case cluster.FieldRelax:
			for _, word := range specflags.SplitList(value) {
				if value != "none" {
					set.Relax = append(set.Relax, cluster.RuleKind(word))
				}
			}
		default:
			field = key
		}
		fields = append(fields, field)
	}
	_, err = cluster.PlacementSettings{}.Take(set, fields)
	return set, fields, err
}
