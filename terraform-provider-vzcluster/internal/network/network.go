// Package network has the resources vzcluster_network and vzcluster_forward.
package network

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Kind is vzcluster_network.
var Kind = kind.Kind{
	Name: "network",
	Doc:  "A network. It needs an admin, and cannot be destroyed or replaced while a container is in it.",
	Attributes: []kind.Attribute{
		{Name: "name", Type: kind.String, Mode: kind.Required, Fixed: true, Doc: "Its name."},
		{Name: "driver", Type: kind.String, Mode: kind.Required, Fixed: true, Doc: "`bridged`, `routed` or `vxlan`."},
		{Name: "subnets", Type: kind.ObjectList, Fixed: true, Same: sameSubnets, Doc: "Its subnets.", Nested: []kind.Attribute{
			{Name: "cidr", Type: kind.String, Mode: kind.Required, Doc: "The subnet, as `10.50.0.0/24`."},
			{Name: "gateway", Type: kind.String, Doc: "Its gateway. A gateway node has the first address unless this says otherwise."},
			{Name: "range", Type: kind.String, Doc: "The addresses that `auto` takes from, as `FIRST-LAST`."},
		}},
		{Name: "nodes", Type: kind.Set, Doc: "The nodes that have it, if not all."},
		{Name: "bridge", Type: kind.String, Fixed: true, Doc: "The nodes' bridge for a bridged network, if not their default one."},
		{Name: "vlan", Type: kind.Number, Fixed: true, Doc: "The VLAN of a bridged network."},
		{Name: "uplink", Type: kind.String, Fixed: true, Doc: "The nodes' device for a routed network or a VLAN."},
		{Name: "vni", Type: kind.Number, Mode: kind.Chosen, Fixed: true, Same: chosenIfZero("vni"), Doc: "The VXLAN network identifier."},
		{Name: "mtu", Type: kind.Number, Mode: kind.Chosen, Fixed: true, Same: chosenIfZero("mtu"), Doc: "Its MTU."},
		{Name: "anti_spoofing", Type: kind.Bool, Default: true, Fixed: true, Doc: "Containers can use only their own addresses."},
		{Name: "nat", Type: kind.Bool, Fixed: true, Doc: "An overlay's gateway translates what leaves."},
		{Name: "nat_addresses", Type: kind.Set, Same: sameNATAddresses, Doc: "Spare addresses of the nodes' LAN that follow the gateway."},
		{Name: "dns", Type: kind.Bool, Mode: kind.Chosen, Doc: "The gateway is the containers' name server, and answers for `NAME.NETWORK.internal`. A new network with a gateway has it."},
		{Name: "allow_inbound", Type: kind.Bool, Mode: kind.Chosen, Doc: "With `nat`: new connections come in to the containers' own addresses, beside forwarded ports. In a new network they do not."},
		{Name: "initial_gateway_node", Type: kind.String, WriteOnly: true, Doc: "The first gateway of an overlay. Without `nat`, it has one only if this is given."},
		{Name: "id", Type: kind.String, Mode: kind.Computed, Doc: "Its name."},
		{Name: "gateway_node", Type: kind.String, Mode: kind.Computed, Doc: "The node that is its gateway."},
	},
	ID:       func(o object.Object) string { return o.Text("name") },
	Validate: validate, PlanDelete: planDelete, Create: create, Read: read, Update: update,
	Delete: func(ctx context.Context, c *kind.Call, prior object.Object) error {
		return c.RemoveNetwork(ctx, prior.Text("id"))
	},
}

func chosenIfZero(name string) func(want, have object.Object) bool {
	return func(want, _ object.Object) bool { return want.Int(name) == 0 }
}

func definition(o object.Object) (d cluster.NetworkDef, err error) {
	d = cluster.NetworkDef{Name: o.Text("name"), Driver: cluster.NetworkDriver(o.Text("driver")), Nodes: object.Strings(o["nodes"]),
		Bridge: o.Text("bridge"), VLAN: int(o.Int("vlan")), Uplink: o.Text("uplink"), VNI: int(o.Int("vni")), MTU: int(o.Int("mtu")),
		AllowSpoofing: o["anti_spoofing"] == false, NAT: o.Bool("nat"), GatewayNode: o.Text("initial_gateway_node"),
		DNS: given(o, "dns"), AllowInbound: given(o, "allow_inbound")}
	if d.Subnets, err = parseSubnets(o); err == nil {
		d.NATAddresses, err = parseNATAddresses(o)
	}
	return d, err
}

// given is nil for an attribute that is left to the cluster.
func given(o object.Object, name string) *bool {
	if on, ok := o[name].(bool); ok {
		return &on
	}
	return nil
}

func parseNATAddresses(o object.Object) (all []netip.Addr, err error) {
	for _, text := range object.Strings(o["nat_addresses"]) {
		ip, err := parseAddr(text)
		if err != nil {
			return nil, kind.In("nat_addresses", err)
		}
		all = append(all, ip)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all, nil
}

func sameNATAddresses(want, have object.Object) bool {
	w, err := parseNATAddresses(want)
	h, _ := parseNATAddresses(have)
	return err == nil && slices.Equal(w, h)
}

func validate(config object.Object) error {
	d, err := definition(config)
	if err != nil || !object.Known(config) {
		return err
	}
	return d.Validate()
}

// planDelete cannot know whether the network's containers leave it in time: they are planned later, or are not in the configuration.
func planDelete(ctx context.Context, c *kind.Call, prior object.Object) error {
	n, err := c.Network(ctx, prior.Text("id"))
	if err != nil {
		return err
	}
	if d, err := client.Query(ctx, c.Client, vzpb.ClusterClient.GetDefaultNetwork, &vzpb.GetDefaultNetworkRequest{}); err == nil && d.Network == n.Name {
		return fmt.Errorf("new containers join the network %s; choose another with 'vzctl-cluster network default' first", n.Name)
	}
	if n.Containers > 0 {
		c.MayFail(fmt.Errorf("network %s has %d container(s), which must leave it or be destroyed", n.Name, n.Containers))
	}
	return nil
}

func create(ctx context.Context, c *kind.Call, planned object.Object) (string, error) {
	d, err := definition(planned)
	if err != nil {
		return "", err
	}
	n, err := c.CreateNetwork(c.Creating(ctx), d)
	if err != nil {
		return "", err
	}
	warn(c, n)
	return d.Name, nil
}

func warn(c *kind.Call, n cluster.NetworkStatus) {
	for _, node := range slices.Sorted(maps.Keys(n.Problems)) {
		c.Warn("Node "+node+" lacks the network "+n.Name, n.Problems[node])
	}
	c.Warn("The gateway of network "+n.Name+" does not work", n.GatewayProblem)
	c.Warn("The names of network "+n.Name+" do not resolve", n.DNSProblem)
}

func read(ctx context.Context, c *kind.Call, prior object.Object) (object.Object, error) {
	if prior.Text("id") == cluster.DefaultNetwork {
		return nil, cli.Errorf(client.Usage, "the network default is the nodes' own bridge, and cannot be managed")
	}
	n, err := c.Network(ctx, prior.Text("id"))
	var nats []string
	for _, ip := range n.NATAddresses {
		nats = append(nats, ip.String())
	}
	return object.Object{"id": n.Name, "name": n.Name, "driver": string(n.Driver), "subnets": describeSubnets(n.Subnets), "nodes": object.Set(n.Nodes),
		"bridge": n.Bridge, "vlan": int64(n.VLAN), "uplink": n.Uplink, "vni": int64(n.VNI), "mtu": int64(n.MTU), "anti_spoofing": !n.AllowSpoofing,
		"nat": n.NAT, "nat_addresses": object.Set(nats), "gateway_node": n.GatewayNode, "dns": n.ServesDNS(), "allow_inbound": !n.BlocksInbound()}, err
}

func update(ctx context.Context, c *kind.Call, prior, planned object.Object) error {
	var ch client.NetworkChange
	if planned.Differs(prior, "nodes") {
		ch.Nodes = object.Strings(planned["nodes"])
		ch.AllNodes = ch.Nodes == nil
	}
	if planned.Differs(prior, "nat_addresses") {
		if ch.NATAddresses = object.Strings(planned["nat_addresses"]); ch.NATAddresses == nil {
			ch.NATAddresses = []string{"none"}
		}
	}
	if planned.Differs(prior, "dns") {
		ch.DNS = given(planned, "dns")
	}
	if planned.Differs(prior, "allow_inbound") {
		ch.AllowInbound = given(planned, "allow_inbound")
	}
	n, err := c.UpdateNetwork(ctx, prior.Text("id"), ch)
	warn(c, n)
	return err
}
