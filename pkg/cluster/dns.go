package cluster

import (
	"cmp"
	"net/netip"
	"slices"
)

// ServesDNS tells whether the network's gateway answers for its containers' names.
func (d NetworkDef) ServesDNS() bool { return d.DNS != nil && *d.DNS }

// Domain is what the names of the network's containers end in.
func (d NetworkDef) Domain() string { return d.Name + ".internal" }

// Zone is what a gateway needs to answer for its network's names. Since [Format6].
type Zone struct {
	// Names has the addresses of the containers in the network.
	Names map[string][]netip.Addr `json:"names,omitempty"`
	// Adjacent has, by their domains, the subnets of the other networks with names that some of these containers are in.
	Adjacent map[string][]netip.Prefix `json:"adjacent,omitempty"`
}

// maxResolvers is how many name servers the C libraries ask.
const maxResolvers = 3

// Resolver is the gateway of a network as a container's name server.
type Resolver struct {
	Address netip.Addr
	Domain  string
}

// Resolvers lists the name servers that a container gets from its networks, in the order of its interfaces. It gets none if it names its
// own, or uses DHCP. find returns a network, or the zero value.
func (n Network) Resolvers(find func(name string) NetworkDef) (all []Resolver) {
	if len(n.Nameserver) > 0 || n.UsesDHCP() {
		return nil
	}
	for _, f := range n.All() {
		def := find(f.Network)
		if !def.ServesDNS() || slices.ContainsFunc(all, func(r Resolver) bool { return r.Domain == def.Domain() }) {
			continue
		}
		var server netip.Addr
		for _, a := range StaticAddresses(f.Addresses) {
			if s, ok := def.SubnetOf(AddrOf(a)); ok && (!server.IsValid() || server.Is6() && s.Gateway.Is4()) {
				server = s.Gateway
			}
		}
		if server.IsValid() && len(all) < maxResolvers {
			all = append(all, Resolver{server, def.Domain()})
		}
	}
	return all
}

// AnyNetwork is the key in [HostNet.NoDNS] of a reason that holds for all networks.
const AnyNetwork = "*"

// CannotServeDNS says why the node, as a network's gateway, would not answer for names; empty if it would.
func (n NodeInfo) CannotServeDNS(network string) string {
	if n.Features.Format < Format6 {
		return "its agent is too old"
	}
	return cmp.Or(n.Net.Host.NoDNS[AnyNetwork], n.Net.Host.NoDNS[network])
}
