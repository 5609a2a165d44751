package networks

import (
	"context"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const ruleHelp = `A rule is 'in PROTOCOL [PORTS] [from PEER]' or 'out PROTOCOL [PORTS] [to PEER]'. The protocol is tcp, udp, icmp, any or a number, and the
peer an address, a subnet or a group. A container with groups accepts only what their rules allow. It may open any connection, unless one
of them has an outward rule; 'out none' allows nothing.`

func SecurityGroupCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("security-group", "firewall rules for containers",
		groupCreateCommand(a), groupListCommand(a), groupShowCommand(a), groupSetCommand(a), groupRemoveCommand(a))
}

func groupCreateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var g cluster.SecurityGroup
	cmd := &cobra.Command{
		Use:   "create GROUP [--rule RULE]...",
		Short: "create a security group; 'set CTID --security-group' gives it to a container",
		Long:  "create a security group; 'set CTID --security-group' gives it to a container.\n" + ruleHelp,
		Example: "  vzctl-cluster security-group create web --rule 'in tcp 80,443' --rule 'in icmp'\n" +
			"  vzctl-cluster security-group create db --rule 'in tcp 5432 from web'",
		RunE: func(cmd *cobra.Command, args []string) error {
			g.Name = args[0]
			made, err := a.API().CreateSecurityGroup(o.Keyed(cmd.Context()), g)
			return a.Report(err, o.Doc(made), "security group %s was created", g.Name)
		},
	}
	cmd.Flags().StringArrayVar(&g.Rules, "rule", nil, "allow what this `RULE` says; can be repeated")
	cmd.Flags().StringVar(&g.Description, "description", "", "a `TEXT` of up to 1024 bytes")
	return o.Command(cmd)
}

func groupSetCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var ch client.SecurityGroupChange
	var description string
	cmd := &cobra.Command{
		Use:   "set GROUP [--rule RULE]... [--rule-del RULE|all]...",
		Short: "add or remove rules, in one step",
		Long: "add or remove rules, in one step. The command returns when the nodes of the group's members have them. Open connections stay.\n" +
			ruleHelp,
		Example: "  vzctl-cluster security-group set web --rule 'in tcp 22 from 192.0.2.0/24' --rule-del 'in icmp'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("description") {
				ch.Description = &description
			} else if len(ch.Add)+len(ch.Remove) == 0 {
				return app.Hinted(cmd, "no parameter to set")
			}
			if len(ch.Remove) == 1 && ch.Remove[0] == "all" {
				ch.Remove, ch.Clear = nil, true
			}
			g, warning, err := a.API().UpdateSecurityGroup(o.Keyed(cmd.Context()), args[0], ch)
			if warning != "" {
				a.Warn("security group %s: %s", args[0], warning)
			}
			return a.Report(err, o.Doc(g), "security group %s was changed", args[0])
		},
	}
	cmd.Flags().StringArrayVar(&ch.Add, "rule", nil, "add this `RULE`; can be repeated")
	cmd.Flags().StringArrayVar(&ch.Remove, "rule-del", nil, "remove this `RULE`, or with all every one that --rule does not give; can be repeated")
	cmd.Flags().StringVar(&description, "description", "", "a `TEXT` of up to 1024 bytes")
	return o.Command(cmd)
}

func groupListCommand(a *app.Invocation) *cobra.Command {
	type d = cluster.SecurityGroupStatus
	columns := []cli.Column[d]{
		{Name: "name", Title: "GROUP", Help: "name", Value: func(r d) any { return r.Name }},
		{Name: "rules", Title: "RULES", Help: "the number of its rules", Right: true, Value: func(r d) any { return len(r.Rules) }},
		{Name: "containers", Title: "CONTAINERS", Help: "containers that have it", Right: true, Value: func(r d) any { return r.Containers }},
		{Name: "description", Title: "DESCRIPTION", Help: "its note", Value: func(r d) any { return r.Description }},
	}
	return app.Listing(a, &cobra.Command{Use: "list", Short: "list the security groups"}, columns, "name,rules,containers,description",
		func(ctx context.Context, _ []string, _ *app.ListFlags) ([]d, error) {
			return a.API().SecurityGroups(ctx)
		})
}

func groupShowCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "show GROUP",
		Short: "show a group's rules, its members, and what was dropped for each",
		RunE: func(cmd *cobra.Command, args []string) error {
			g, err := a.API().SecurityGroup(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			rows := app.Rows{{"name", g.Name}, {"description", g.Description}, {"named by", strings.Join(g.NamedBy, " ")}}
			rows.Add("rule", g.Rules...)
			for _, m := range g.Members {
				text := strings.Join(append([]string{app.Title(m.CTID, m.Name)}, app.Texts(m.Addresses, netip.Addr.String)...), " ")
				if m.Dropped != nil {
					text += "; dropped " + m.Dropped.String()
				}
				rows.Add("container", text)
				rows.Add("problem", m.Problem)
			}
			return a.Details(g, rows)
		},
	}
}

func groupRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "remove GROUP",
		Short: "remove a group that no container has and no other group names",
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.API().RemoveSecurityGroup(o.Keyed(cmd.Context()), args[0])
			return a.Report(err, map[string]any{"name": args[0], "op": o.Key()}, "security group %s is gone", args[0])
		},
	})
}
