package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// networkDoc is a network in JSON.
type networkDoc struct {
	cluster.NetworkStatus
	Op string `json:"op,omitempty"`
}

const networkStandard = "name,driver,subnets,nodes,containers"

func (a *app) networkCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "network", Short: "bridged, routed and overlay networks for containers", Args: cobra.ArbitraryArgs, RunE: group}
	cmd.AddCommand(a.networkCreateCommand(), a.networkListCommand(), a.networkShowCommand(), a.networkSetCommand(), a.networkRemoveCommand())
	cmd.AddCommand(a.networkDefaultCommand(), a.networkForwardCommand())
	return cmd
}

func (a *app) networks(ctx context.Context, name string) ([]networkDoc, error) {
	resp, err := query(ctx, a, vzpb.ClusterClient.ListNetworks, &vzpb.ListNetworksRequest{Name: name})
	if err != nil {
		return nil, err
	}
	docs := make([]networkDoc, len(resp.GetNetworks()))
	for i, r := range resp.GetNetworks() {
		if err := decode(r.GetJson(), &docs[i].NetworkStatus); err != nil {
			return nil, err
		}
	}
	return docs, nil
}

func (a *app) networkListCommand() *cobra.Command {
	var l listFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "list the networks",
		Args:  operands(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			if done, err := checkList(a, &l, networkColumns(), networkStandard); done || err != nil {
				return err
			}
			docs, err := a.networks(cmd.Context(), "")
			if err != nil {
				return err
			}
			return table(a, &l, networkColumns(), networkStandard, docs)
		}),
	}
	l.register(cmd.Flags())
	return cmd
}

func networkColumns() []cli.Column[networkDoc] {
	type d = networkDoc
	return []cli.Column[d]{
		{Name: "name", Title: "NETWORK", Help: "name", Value: func(r d) any { return r.Name }},
		{Name: "driver", Title: "DRIVER", Help: "bridged, routed or vxlan", Value: func(r d) any { return string(r.Driver) }},
		{Name: "subnets", Title: "SUBNETS", Help: "its subnets", Value: func(r d) any {
			var all []string
			for _, s := range r.Subnets {
				all = append(all, s.Prefix.String())
			}
			return joined(all)
		}},
		{Name: "nodes", Title: "NODES", Help: "nodes that have set it up, of those that should", Right: true, Value: func(r d) any { return len(r.Ready) },
			Text: func(r d) string { return fmt.Sprintf("%d/%d", len(r.Ready), len(r.Ready)+len(r.Problems)) }},
		{Name: "containers", Title: "CONTAINERS", Help: "containers in it", Right: true, Value: func(r d) any { return r.Containers }},
		{Name: "gateway", Title: "GATEWAY", Help: "its gateway node", Value: func(r d) any { return r.GatewayNode }},
		{Name: "nat_address", Title: "NAT_ADDRESS", Help: "the addresses that follow the gateway", Value: func(r d) any { return joined(natAddresses(r.NetworkDef)) }},
	}
}

func (a *app) networkShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show NETWORK",
		Short: "show a network, the nodes that have it, and its containers' addresses",
		Args:  operands("NETWORK"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			docs, err := a.networks(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if len(docs) != 1 {
				return fmt.Errorf("the master answered with %d networks", len(docs))
			}
			if a.json {
				return a.document(docs[0])
			}
			return a.pairs(networkRows(docs[0].NetworkStatus))
		}),
	}
}

func networkRows(n cluster.NetworkStatus) [][2]string {
	rows := [][2]string{{"name", n.Name}, {"driver", string(n.Driver)}}
	for _, s := range n.Subnets {
		text := s.Prefix.String()
		if s.Gateway.IsValid() {
			text += ", gateway " + s.Gateway.String()
		}
		if first, last := s.Pool(); n.Name != cluster.DefaultNetwork {
			text += fmt.Sprintf(", pool %s-%s", first, last)
		}
		rows = append(rows, [2]string{"subnet", text})
	}
	rows = append(rows, [][2]string{
		{"bridge", n.Bridge}, {"vlan", nonzero(uint64(n.VLAN), "")}, {"uplink", n.Uplink}, {"vni", nonzero(uint64(n.VNI), "")}, {"mtu", nonzero(uint64(n.MTU), "")},
		{"gateway node", n.GatewayNode}, {"gateway problem", n.GatewayProblem}, {"witnesses", strings.Join(n.Role.Witnesses, " ")}, {"not replaced", n.Role.Pinned},
		{"nat", yesNo(n.NAT)}, {"nat address", strings.Join(natAddresses(n.NetworkDef), " ")}, {"anti-spoofing", yesNo(!n.AllowSpoofing)}, {"nodes", strings.Join(n.Ready, " ")},
	}...)
	for _, node := range slices.Sorted(maps.Keys(n.Problems)) {
		rows = append(rows, [2]string{"not on " + node, n.Problems[node]})
	}
	for _, f := range n.Forwards {
		rows = append(rows, [2]string{"forward", fmt.Sprintf("%s to %s:%d", f.Label(), f.CTID, f.TargetPort)})
	}
	for _, l := range n.Leases {
		who := cli.Title(&cluster.Container{CTID: l.CTID, Name: l.Name})
		rows = append(rows, [2]string{"container", strings.Join(append([]string{who, l.Interface}, l.Addresses...), " ")})
	}
	return rows
}

func natAddresses(def cluster.NetworkDef) (all []string) {
	for _, ip := range def.NATAddresses {
		all = append(all, ip.String())
	}
	return all
}

// networkChanged prints the result of create and set.
func (a *app) networkChanged(o *order, resp *vzpb.NetworkResponse, what string) error {
	d := networkDoc{Op: o.key()}
	if err := decode(resp.GetJson(), &d.NetworkStatus); err != nil {
		return err
	}
	for _, node := range slices.Sorted(maps.Keys(d.Problems)) {
		fmt.Fprintln(a.err, cli.Line(fmt.Sprintf("warning: node %s does not have it: %s", node, d.Problems[node])))
	}
	a.warnUnconfirmed(d.Name, d.GatewayProblem)
	return a.result(d, "network %s was %s; %d of %d nodes have it", d.Name, what, len(d.Ready), len(d.Ready)+len(d.Problems))
}

func (a *app) networkSetCommand() *cobra.Command {
	var o order
	req := &vzpb.SetNetworkRequest{}
	cmd := &cobra.Command{
		Use:   "set NETWORK [--gateway-node NODE] [--nat-address IP|none] [--nodes NODE,...|all] [--anti-spoofing yes|no]",
		Short: "change a network's gateway node, NAT address or nodes, or the default network's filter",
		Long: `change a network's gateway node, NAT address or nodes, or the default network's filter. --gateway-node returns when the gateway has been
handed over. Connections through a NAT address go along; others through the NAT break, as do those of a NAT address that is given up.`,
		Example: "  vzctl-cluster network set back --gateway-node n2\n  vzctl-cluster network set back --nat-address 192.0.2.50\n  vzctl-cluster network set default --anti-spoofing yes",
		Args:    operands("NETWORK"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if req.GatewayNode == "" && len(req.Nodes) == 0 && req.AntiSpoofing == "" && len(req.NatAddresses) == 0 {
				return hinted(cmd, "no parameter to set")
			}
			if slices.Equal(req.Nodes, []string{"all"}) {
				req.Nodes, req.AllNodes = nil, true
			}
			req.OpKey, req.Name = o.key(), args[0]
			resp, err := a.setNetwork(cmd.Context(), req)
			if err != nil {
				return err
			}
			return a.networkChanged(&o, resp, "changed")
		}),
	}
	cmd.Flags().StringVar(&req.GatewayNode, "gateway-node", "", "the `NODE` that takes the gateway's addresses over")
	cmd.Flags().BoolVar(&req.Force, "force", false, "with --gateway-node: the host of the present gateway is off, although the cluster cannot prove it")
	cmd.Flags().StringSliceVar(&req.NatAddresses, "nat-address", nil, "a spare `IP` address of the nodes' LAN that follows the gateway, one of each IP version, or none")
	cmd.Flags().StringSliceVar(&req.Nodes, "nodes", nil, "only these `NODES` have it; all: every node")
	cmd.Flags().Var(&param{typ: "yes|no", set: func(v string) error {
		on, err := cli.ParseYesNo(v)
		req.AntiSpoofing = yesNo(on)
		return err
	}}, "anti-spoofing", "network default: drop what a container outside created networks sends from an address that is not its own")
	a.completeNodeFlag(cmd, "gateway-node")
	o.register(cmd.Flags())
	return cmd
}

// setNetwork makes the call without a time limit, since a handover may have to wait for a lease.
func (a *app) setNetwork(ctx context.Context, req *vzpb.SetNetworkRequest) (resp *vzpb.NetworkResponse, err error) {
	if a.stale {
		return nil, cli.Errorf(cli.Usage, "--stale is for read-only commands; a change needs the leader")
	}
	c, err := a.cluster()
	if err != nil {
		return nil, err
	}
	err = c.Upload(ctx, a.window(mutateTimeout), req.OpKey, func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = stub.SetNetwork(ctx, req, opts...)
		return err
	})
	return resp, err
}

func (a *app) networkRemoveCommand() *cobra.Command {
	var o order
	cmd := &cobra.Command{
		Use:   "remove NETWORK",
		Short: "remove a network that no container is in",
		Args:  operands("NETWORK"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if _, err := submit(cmd.Context(), a, vzpb.ClusterClient.RemoveNetwork, &vzpb.RemoveNetworkRequest{OpKey: o.key(), Name: args[0]}); err != nil {
				return err
			}
			return a.result(map[string]any{"name": args[0], "op": o.key()}, "network %s is gone", args[0])
		}),
	}
	o.register(cmd.Flags())
	return cmd
}
