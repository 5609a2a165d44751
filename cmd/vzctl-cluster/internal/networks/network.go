// Package networks has the commands for networks and forwarded ports.
package networks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func Command(a *app.Invocation) *cobra.Command {
	return app.Parent("network", "bridged, routed and overlay networks for containers",
		networkCreateCommand(a), networkListCommand(a), networkShowCommand(a), networkSetCommand(a), networkRemoveCommand(a),
		networkDefaultCommand(a), networkForwardCommand(a))
}

func networkListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the networks"}
	type d = cluster.NetworkStatus
	columns := []cli.Column[d]{
		{Name: "name", Title: "NETWORK", Help: "name", Value: func(r d) any { return r.Name }},
		{Name: "driver", Title: "DRIVER", Help: "bridged, routed or vxlan", Value: func(r d) any { return string(r.Driver) }},
		{Name: "subnets", Title: "SUBNETS", Help: "its subnets", Value: func(r d) any {
			return app.Joined(app.Texts(r.Subnets, func(s cluster.Subnet) string { return s.Prefix.String() }))
		}},
		{Name: "nodes", Title: "NODES", Help: "nodes that have set it up, of those that should", Right: true, Value: func(r d) any { return len(r.Ready) },
			Text: func(r d) string { return fmt.Sprintf("%d/%d", len(r.Ready), len(r.Ready)+len(r.Problems)) }},
		{Name: "containers", Title: "CONTAINERS", Help: "containers in it", Right: true, Value: func(r d) any { return r.Containers }},
		{Name: "gateway", Title: "GATEWAY", Help: "its gateway node", Value: func(r d) any { return r.GatewayNode }},
		{Name: "nat_address", Title: "NAT_ADDRESS", Help: "the addresses that follow the gateway", Value: func(r d) any { return app.Joined(natAddresses(r.NetworkDef)) }},
	}
	return app.Listing(a, cmd, columns, "name,driver,subnets,nodes,containers",
		func(ctx context.Context, _ []string, _ *app.ListFlags) ([]cluster.NetworkStatus, error) {
			return a.API().Networks(ctx)
		})
}

func networkShowCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "show NETWORK",
		Short: "show a network, the nodes that have it, and its containers' addresses",
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := a.API().Network(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return a.Details(n, networkRows(n))
		},
	}
}

func networkRows(n cluster.NetworkStatus) app.Rows {
	rows := app.Rows{{"name", n.Name}, {"driver", string(n.Driver)}}
	for _, s := range n.Subnets {
		text := s.Prefix.String()
		if s.Gateway.IsValid() {
			text += ", gateway " + s.Gateway.String()
		}
		if first, last := s.Pool(); n.Name != cluster.DefaultNetwork {
			text += fmt.Sprintf(", pool %s-%s", first, last)
		}
		rows.Add("subnet", text)
	}
	rows = append(rows, app.Rows{
		{"bridge", n.Bridge}, {"vlan", app.Nonzero(uint64(n.VLAN), "")}, {"uplink", n.Uplink}, {"vni", app.Nonzero(uint64(n.VNI), "")}, {"mtu", app.Nonzero(uint64(n.MTU), "")},
		{"gateway node", n.GatewayNode}, {"gateway problem", n.GatewayProblem}, {"witnesses", strings.Join(n.Role.Witnesses, " ")}, {"not replaced", n.Role.Pinned},
		{"nat", app.YesNo(n.NAT)}, {"nat address", strings.Join(natAddresses(n.NetworkDef), " ")},
	}...)
	if n.NAT {
		rows.Add("allow inbound", app.YesNo(!n.BlocksInbound()))
	}
	if n.ServesDNS() {
		rows.Add("dns", "yes, for NAME."+n.Domain())
	} else if n.GatewayNode != "" {
		rows.Add("dns", "no")
	}
	rows = append(rows, app.Rows{{"dns problem", n.DNSProblem}, {"anti-spoofing", app.YesNo(!n.AllowSpoofing)}, {"nodes", strings.Join(n.Ready, " ")}}...)
	for _, node := range slices.Sorted(maps.Keys(n.Problems)) {
		rows.Add("not on "+node, n.Problems[node])
	}
	for _, f := range n.Forwards {
		rows.Add("forward", fmt.Sprintf("%s to %s:%s", f.Label(), f.CTID, f.TargetPorts()))
	}
	for _, l := range n.Leases {
		who := app.Title(l.CTID, l.Name)
		rows.Add("container", strings.Join(append([]string{who, l.Interface}, l.Addresses...), " "))
	}
	return rows
}

func natAddresses(def cluster.NetworkDef) []string {
	return app.Texts(def.NATAddresses, netip.Addr.String)
}

// networkChanged prints the result of create and set.
func networkChanged(a *app.Invocation, o *app.Order, d cluster.NetworkStatus, what string) error {
	a.WarnAll(app.Entries(d.Problems, "node %s does not have it: %s"))
	warnUnconfirmed(a, d.Name, cmp.Or(d.GatewayProblem, d.DNSProblem))
	return a.Result(o.Doc(d), "network %s was %s; %d of %d nodes have it", d.Name, what, len(d.Ready), len(d.Ready)+len(d.Problems))
}

func networkSetCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	req := &vzpb.SetNetworkRequest{}
	cmd := &cobra.Command{
		Use:   "set NETWORK [--gateway-node NODE] [--nat-address IP|none] [--nodes NODE,...|all] [--dns yes|no] [--allow-inbound yes|no] [--anti-spoofing yes|no]",
		Short: "change a network's gateway, NAT or nodes, or the default network's filter",
		Long: `change a network's gateway, NAT or nodes, or the default network's filter. --gateway-node returns when the gateway has been
handed over. Connections through a NAT address go along; others through the NAT break, as do those of a NAT address that is given up.`,
		Example: "  vzctl-cluster network set back --gateway-node n2\n  vzctl-cluster network set back --nat-address 192.0.2.50\n  vzctl-cluster network set default --anti-spoofing yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.GatewayNode == "" && len(req.Nodes) == 0 && req.AntiSpoofing == "" && len(req.NatAddresses) == 0 && req.Dns == nil && req.AllowInbound == nil {
				return app.Hinted(cmd, "no parameter to set")
			}
			if req.Dns != nil || req.AllowInbound != nil {
				if err := a.API().RequireFormat(cmd.Context(), cluster.Format6, "--dns and --allow-inbound"); err != nil {
					return err
				}
			}
			if slices.Equal(req.Nodes, []string{"all"}) {
				req.Nodes, req.AllNodes = nil, true
			}
			req.OpKey, req.Name = o.Key(), args[0]
			n, err := client.SubmitRecord[cluster.NetworkStatus](cmd.Context(), a.API().Untimed(), vzpb.ClusterClient.SetNetwork, req) // a handover may have to wait for a lease
			if err != nil {
				return err
			}
			if req.GetDns() && n.Containers > 0 {
				a.Warn("network %s: running containers get its name server at their next start", n.Name)
			}
			return networkChanged(a, &o, n, "changed")
		},
	}
	cmd.Flags().StringVar(&req.GatewayNode, "gateway-node", "", "the `NODE` that takes the gateway's addresses over")
	cmd.Flags().BoolVar(&req.Force, "force", false, "with --gateway-node: the host of the present gateway is off, although the cluster cannot prove it")
	cmd.Flags().StringSliceVar(&req.NatAddresses, "nat-address", nil, "a spare `IP` address of the nodes' LAN that follows the gateway, one of each IP version, or none")
	cmd.Flags().StringSliceVar(&req.Nodes, "nodes", nil, "only these `NODES` have it; all: every node")
	cmd.Flags().Var(&app.Param{Kind: "yes|no", Parse: func(v string) error {
		on, err := cli.ParseYesNo(v)
		req.AntiSpoofing = app.YesNo(on)
		return err
	}}, "anti-spoofing", "network default: drop what a container outside created networks sends from an address that is not its own")
	serviceFlags(cmd, &req.Dns, &req.AllowInbound, "", "")
	return o.Command(cmd)
}

func networkRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "remove NETWORK",
		Short: "remove a network that no container is in",
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.API().RemoveNetwork(o.Keyed(cmd.Context()), args[0])
			return a.Report(err, map[string]any{"name": args[0], "op": o.Key()}, "network %s is gone", args[0])
		},
	})
}
