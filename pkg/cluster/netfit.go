package cluster

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// HostNet is what an agent says of the bridges and the firewall that its host's administrator keeps. The zero value means unknown.
// Since [Format5].
type HostNet struct {
	// DefaultBridge is the name that the agent was started with, or [NoBridge].
	DefaultBridge string `json:"default_bridge,omitempty"`
	// Bridges are those that exist, sorted, without those of created networks. The default one is never left out.
	Bridges []string `json:"bridges,omitempty"`
	// Unusable says, by bridge, why a container on it would be cut off.
	Unusable map[string]string `json:"unusable,omitempty"`
	// Blocked says, by created network, what the host's firewall drops and which rule would let it pass.
	Blocked map[string]string `json:"blocked,omitempty"`
	// Gateway is the containers' gateway address if the default bridge has it. The cluster cannot move that gateway.
	Gateway netip.Addr `json:"gateway,omitzero"`
}

// NoBridge stands for the default bridge of a node whose containers are all in created networks.
const NoBridge = "none"

// SettingNewContainers is the name of the setting that has the Network of containers which are created without one. Since [Format5].
const SettingNewContainers = "new-containers"

// MaxBridges bounds [HostNet.Bridges]. A list of that length may be incomplete.
const MaxBridges = 256

// Equal compares two reports.
func (h HostNet) Equal(o HostNet) bool {
	return h.DefaultBridge == o.DefaultBridge && slices.Equal(h.Bridges, o.Bridges) && maps.Equal(h.Unusable, o.Unusable) &&
		maps.Equal(h.Blocked, o.Blocked) && h.Gateway == o.Gateway
}

// Clone returns a deep copy.
func (h HostNet) Clone() HostNet {
	h.Bridges, h.Unusable, h.Blocked = slices.Clone(h.Bridges), maps.Clone(h.Unusable), maps.Clone(h.Blocked)
	return h
}

// CannotConnect says in a short phrase why the node cannot give a container with these parameters a working network; empty if it can,
// or if its agent does not say.
func (n NodeInfo) CannotConnect(net Network) string {
	for _, name := range net.Needs() {
		switch {
		case n.Net.Has(name):
		case name == DefaultNetwork:
			return "agent too old for these network parameters"
		default:
			return "no network " + name
		}
	}
	why := n.Net.Host.cannotAttach(net.Name, net.Bridge)
	for _, f := range net.Interfaces {
		why = cmp.Or(why, n.Net.Host.cannotAttach(f.Network, ""))
	}
	return why
}

// cannotAttach judges one interface: in a created network, or else on a bridge, or else on the default one.
func (h HostNet) cannotAttach(network, bridge string) string {
	switch {
	case network != "":
		return h.Blocked[network]
	case h.DefaultBridge == "":
		return ""
	case bridge == "" && h.DefaultBridge == NoBridge:
		return "no default bridge"
	}
	bridge = cmp.Or(bridge, h.DefaultBridge)
	if !slices.Contains(h.Bridges, bridge) && (len(h.Bridges) < MaxBridges || bridge == h.DefaultBridge) {
		return "no bridge " + bridge
	}
	return h.Unusable[bridge]
}
