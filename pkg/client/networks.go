package client

import (
	"context"
	"encoding/json"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Networks lists the networks, with the nodes' own bridge as [cluster.DefaultNetwork].
func (c *Client) Networks(ctx context.Context) ([]cluster.NetworkStatus, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListNetworks, &vzpb.ListNetworksRequest{})
	return Records[cluster.NetworkStatus](r.GetNetworks(), err)
}

// Network returns one network with its containers' addresses.
func (c *Client) Network(ctx context.Context, name string) (cluster.NetworkStatus, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListNetworks, &vzpb.ListNetworksRequest{Name: name})
	return only("network", name, r.GetNetworks(), err, recordOf[cluster.NetworkStatus])
}

// CreateNetwork returns when the online nodes have set the network up. Those that could not are in the result's Problems.
func (c *Client) CreateNetwork(ctx context.Context, def cluster.NetworkDef) (cluster.NetworkStatus, error) {
	b, err := json.Marshal(def)
	if err == nil {
		err = c.requireServices(ctx, def.DNS, def.AllowInbound)
	}
	if err != nil {
		return cluster.NetworkStatus{}, err
	}
	return SubmitRecord[cluster.NetworkStatus](ctx, c, vzpb.ClusterClient.CreateNetwork, &vzpb.CreateNetworkRequest{OpKey: Key(ctx), Name: def.Name, Json: b})
}

// NetworkChange describes what changes in a network. Zero values leave things as they are.
type NetworkChange struct {
	GatewayNode  string
	Nodes        []string
	AllNodes     bool
	NATAddresses []string // all that it is to have, or "none"
	DNS          *bool    // see [cluster.NetworkDef]
	AllowInbound *bool
}

// requireServices refuses settings that older masters do not know.
func (c *Client) requireServices(ctx context.Context, dns, allowInbound *bool) error {
	if dns == nil && allowInbound == nil {
		return nil
	}
	return c.RequireFormat(ctx, cluster.Format6, "--dns and --allow-inbound")
}

// UpdateNetwork changes a network.
func (c *Client) UpdateNetwork(ctx context.Context, name string, ch NetworkChange) (cluster.NetworkStatus, error) {
	if err := c.requireServices(ctx, ch.DNS, ch.AllowInbound); err != nil {
		return cluster.NetworkStatus{}, err
	}
	req := &vzpb.SetNetworkRequest{OpKey: Key(ctx), Name: name, GatewayNode: ch.GatewayNode, Nodes: ch.Nodes, AllNodes: ch.AllNodes, NatAddresses: ch.NATAddresses,
		Dns: ch.DNS, AllowInbound: ch.AllowInbound}
	return SubmitRecord[cluster.NetworkStatus](ctx, c, vzpb.ClusterClient.SetNetwork, req)
}

// RemoveNetwork removes a network that no container uses.
func (c *Client) RemoveNetwork(ctx context.Context, name string) error {
	_, err := Submit(ctx, c, vzpb.ClusterClient.RemoveNetwork, &vzpb.RemoveNetworkRequest{OpKey: Key(ctx), Name: name})
	return err
}

// Forwards lists the forwarded ports of a network, or with an empty name of all.
func (c *Client) Forwards(ctx context.Context, network string) ([]cluster.ForwardStatus, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListForwards, &vzpb.ListForwardsRequest{Network: network})
	return Records[cluster.ForwardStatus](r.GetForwards(), err)
}

// Port is a port of a network's NAT addresses.
type Port struct {
	Network  string
	Protocol string // tcp or udp; default: tcp
	Number   uint16
	Last     uint16 // of a range that begins at Number; 0: one port
}

// requireRange refuses a range of which older masters would take only the first port.
func (c *Client) requireRange(ctx context.Context, p Port) error {
	if p.Last == 0 {
		return nil
	}
	return c.RequireFormat(ctx, cluster.Format6, "a range of ports")
}

// AddForward forwards a port to a container's port; 0 is the same number. A range leads to as many ports from target on.
// warning says why the gateway has not confirmed it.
func (c *Client) AddForward(ctx context.Context, p Port, container string, target uint16) (f cluster.ForwardStatus, warning string, err error) {
	if err := c.requireRange(ctx, p); err != nil {
		return f, "", err
	}
	r, err := Submit(ctx, c, vzpb.ClusterClient.AddForward, &vzpb.AddForwardRequest{OpKey: Key(ctx), Network: p.Network, Protocol: p.Protocol,
		Port: uint32(p.Number), LastPort: uint32(p.Last), Container: container, TargetPort: uint32(target)})
	f, err = Record[cluster.ForwardStatus](r, err)
	return f, r.GetWarning(), err
}

// RemoveForward stops forwarding a port, or the range that begins with it. warning says why the gateway has not confirmed it.
func (c *Client) RemoveForward(ctx context.Context, p Port) (warning string, err error) {
	if err := c.requireRange(ctx, p); err != nil {
		return "", err
	}
	r, err := Submit(ctx, c, vzpb.ClusterClient.RemoveForward,
		&vzpb.RemoveForwardRequest{OpKey: Key(ctx), Network: p.Network, Protocol: p.Protocol, Port: uint32(p.Number), LastPort: uint32(p.Last)})
	return r.GetWarning(), err
}
