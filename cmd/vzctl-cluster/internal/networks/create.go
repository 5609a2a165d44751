package networks

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func networkCreateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var def cluster.NetworkDef
	var subnets, gateways, ranges, nats []string
	cmd := &cobra.Command{
		Use:   "create NETWORK --driver bridged|routed|vxlan [options]",
		Short: "create a network on all nodes",
		Long: `create a network on all nodes, or on --nodes. Containers join it with --network or --netif.
bridged: containers are on the LAN of the nodes' bridge, or on a VLAN of it.
routed: each node routes for its containers and answers ARP and NDP for them, so that their MAC addresses stay off the wire.
vxlan: an overlay for nodes without a common layer 2. It uses UDP port 4789 between them.`,
		Example: `  vzctl-cluster network create dmz --driver bridged --vlan 30 --subnet 10.30.0.0/24 --gateway 10.30.0.1
  vzctl-cluster network create public --driver routed --subnet 203.0.113.0/24 --range 203.0.113.100-203.0.113.199
  vzctl-cluster network create back --driver vxlan --subnet 10.50.0.0/24 --subnet fd00:50::/64 --nat`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if def.Name = args[0]; def.Driver == "" {
				return app.Hinted(cmd, "--driver missing")
			}
			for _, text := range nats {
				ip, err := netip.ParseAddr(strings.TrimSpace(text))
				if err != nil {
					return specflags.Usage(&cluster.InvalidError{What: "nat-address", Got: text, Why: "not an IP address", Do: "give one without a prefix length"})
				}
				def.NATAddresses, def.NAT = append(def.NATAddresses, ip), def.NAT || def.Driver == cluster.DriverVXLAN
			}
			if def.Subnets, err = parseSubnets(subnets, gateways, ranges); err == nil {
				err = def.Validate()
			}
			if err != nil {
				return specflags.Usage(err)
			}
			n, err := a.API().CreateNetwork(o.Keyed(cmd.Context()), def)
			if err != nil {
				return err
			}
			if n.GatewayNode != "" && n.DNS == nil {
				a.Warn("network %s: its containers cannot find each other by name; 'network set %[1]s --dns yes' says why", n.Name)
			}
			if n.NAT && n.AllowInbound == nil {
				a.Warn("network %s: it lets in all connections; after the upgrade, run 'network set %[1]s --allow-inbound no'", n.Name)
			}
			return networkChanged(a, &o, n, "created")
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	f := cmd.Flags()
	f.StringVar((*string)(&def.Driver), "driver", "", "the `DRIVER`: bridged, routed or vxlan")
	f.StringSliceVar(&subnets, "subnet", nil, "an IPv4 or IPv6 subnet, `ADDR/LEN`; can be repeated")
	f.StringSliceVar(&gateways, "gateway", nil, "the default gateway `ADDR` of the subnet that contains it; can be repeated")
	f.StringSliceVar(&ranges, "range", nil, "the part `FIRST-LAST` of a subnet that --ipadd auto takes from (default: all of it); one for each subnet")
	f.StringSliceVar(&def.Nodes, "nodes", nil, "only these `NODES` have it")
	f.StringVar(&def.Bridge, "bridge", "", "bridged: the `NAME` of the nodes' bridge (default: each node's own default)")
	f.IntVar(&def.VLAN, "vlan", 0, "bridged: tag its frames with this VLAN `ID`")
	f.StringVar(&def.Uplink, "uplink", "", "the nodes' `DEVICE` to the LAN (default: routed: that of the default route; with --vlan: the bridge's own)")
	f.IntVar(&def.VNI, "vni", 0, "vxlan: the network identifier `N` (default: a free one)")
	f.IntVar(&def.MTU, "mtu", 0, "the containers' MTU in `BYTES` (default: the uplink's; vxlan: what fits every node)")
	f.BoolVar(&def.NAT, "nat", false, "vxlan: masquerade traffic that leaves the network, on its gateway node")
	f.StringSliceVar(&nats, "nat-address", nil, "vxlan: NAT to this spare `IP` address of the nodes' LAN, which follows the gateway; one of each IP version")
	f.StringVar(&def.GatewayNode, "gateway-node", "", "vxlan: the `NODE` that is its gateway at first (default with --nat: the cluster chooses)")
	f.Var(&app.Param{Kind: "yes|no", Parse: func(v string) error {
		on, err := cli.ParseYesNo(v)
		def.AllowSpoofing = !on
		return err
	}}, "anti-spoofing", "drop what a container sends from a MAC or IP address that is not its own (default yes)")
	serviceFlags(cmd, &def.DNS, &def.AllowInbound, " (default yes)", " (default no)")
	return o.Command(cmd)
}

// serviceFlags adds --dns and --allow-inbound, whose values stay nil unless they are given.
func serviceFlags(cmd *cobra.Command, dns, allowInbound **bool, dnsNote, inboundNote string) {
	yesNo := func(to **bool) *app.Param {
		return &app.Param{Kind: "yes|no", Parse: func(v string) error {
			on, err := cli.ParseYesNo(v)
			*to = &on
			return err
		}}
	}
	cmd.Flags().Var(yesNo(dns), "dns", "with a gateway node: it is the containers' name server, and answers for NAME.NETWORK.internal"+dnsNote)
	cmd.Flags().Var(yesNo(allowInbound), "allow-inbound", "with NAT: let in new connections to the containers' own addresses, beside forwarded ports"+inboundNote)
}

// parseSubnets gives each gateway and range to the subnet that contains it.
func parseSubnets(subnets, gateways, ranges []string) (all []cluster.Subnet, err error) {
	for _, text := range subnets {
		p, err := netip.ParsePrefix(cluster.WithPrefixLength(strings.TrimSpace(text)))
		if err != nil {
			return nil, &cluster.InvalidError{What: "subnet", Got: text, Why: "not a subnet", Do: "for example 10.50.0.0/24 or fd00:50::/64"}
		}
		all = append(all, cluster.Subnet{Prefix: p})
	}
	find := func(a netip.Addr) int {
		return slices.IndexFunc(all, func(s cluster.Subnet) bool { return s.Prefix.Contains(a) })
	}
	for _, text := range gateways {
		ip, _ := netip.ParseAddr(strings.TrimSpace(text))
		i := find(ip)
		if i < 0 || all[i].Gateway.IsValid() {
			return nil, &cluster.InvalidError{What: "gateway", Got: text, Why: "not an address in a subnet that has no gateway yet", Do: "give at most one for each --subnet"}
		}
		all[i].Gateway = ip
	}
	for _, text := range ranges {
		from, to, _ := strings.Cut(text, "-")
		first, err1 := netip.ParseAddr(strings.TrimSpace(from))
		last, err2 := netip.ParseAddr(strings.TrimSpace(to))
		i := find(first)
		if errors.Join(err1, err2) != nil || i < 0 || all[i].First.IsValid() {
			return nil, &cluster.InvalidError{What: "range", Got: text, Why: "not two addresses in a subnet that has no range yet", Do: "give at most one FIRST-LAST for each --subnet"}
		}
		all[i].First, all[i].Last = first, last
	}
	return all, nil
}
