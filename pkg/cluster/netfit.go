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
	// Unusable says, by the [FamilyKey] of a bridge, why a container on it would be cut off.
	Unusable map[string]string `json:"unusable,omitempty"`
	// Blocked says, by the [FamilyKey] of a created network, what the host's firewall drops and which rule would let it pass.
	Blocked map[string]string `json:"blocked,omitempty"`
	// NoRouting says the same, by network, of what the node would have to route as its gateway.
	NoRouting map[string]string `json:"no_routing,omitempty"`
	// NoDNS says, by network or for [AnyNetwork], why the node would not answer for names as the gateway. Since [Format6].
	NoDNS map[string]string `json:"no_dns,omitempty"`
	// Untested says why the firewall could not be tested in full.
	Untested string `json:"untested,omitempty"`
	// Gateway is the containers' gateway address if the default bridge has it. The cluster cannot move that gateway.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// Paths brings [NodeInfo.Paths] to the scheduler. It is neither reported nor stored here.
	Paths []HostPath `json:"-"`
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
		maps.Equal(h.Blocked, o.Blocked) && maps.Equal(h.NoRouting, o.NoRouting) && maps.Equal(h.NoDNS, o.NoDNS) && h.Untested == o.Untested && h.Gateway == o.Gateway
}

// Clone returns a deep copy.
func (h HostNet) Clone() HostNet {
	h.Paths, h.NoDNS = slices.Clone(h.Paths), maps.Clone(h.NoDNS)
	h.Bridges, h.Unusable, h.Blocked, h.NoRouting = slices.Clone(h.Bridges), maps.Clone(h.Unusable), maps.Clone(h.Blocked), maps.Clone(h.NoRouting)
	return h
}

// CannotConnect says in a short phrase why the node cannot give a container with these parameters a working network; empty if it can,
// or if its agent does not say.
func (n NodeInfo) CannotConnect(net Network) string { return net.requirements().unconnectedBy(n.Net) }

// cannotAttach judges one interface: in a created network, or else on a bridge, or else on the default one.
func (h HostNet) cannotAttach(network, bridge string, ipv6 bool) string {
	switch {
	case network != "":
		return reasonFor(h.Blocked, network, ipv6)
	case h.DefaultBridge == "":
		return ""
	case bridge == "" && h.DefaultBridge == NoBridge:
		return "no default bridge"
	}
	bridge = cmp.Or(bridge, h.DefaultBridge)
	if !slices.Contains(h.Bridges, bridge) && (len(h.Bridges) < MaxBridges || bridge == h.DefaultBridge) {
		return "no bridge " + bridge
	}
	return reasonFor(h.Unusable, bridge, ipv6)
}

// ipv6Key ends the key of a reason that holds only for containers with an IPv6 address.
const ipv6Key = "/ipv6"

// FamilyKey is where a report says what happens to packets of the IP version of ip. The plain name counts for all containers.
func FamilyKey(name string, ip netip.Addr) string {
	if ip.Is6() {
		return name + ipv6Key
	}
	return name
}

func reasonFor(reasons map[string]string, name string, ipv6 bool) string {
	if ipv6 {
		return cmp.Or(reasons[name], reasons[name+ipv6Key])
	}
	return reasons[name]
}

// Problems lists, without repetitions, why containers on the default bridge or in a created network would be cut off, or the node
// could not be a gateway. Other bridges matter only to containers that name them.
func (h HostNet) Problems() []string {
	all := slices.AppendSeq(slices.Collect(maps.Values(h.Blocked)), maps.Values(h.NoRouting))
	if h.DefaultBridge != NoBridge {
		all = append(all, h.cannotAttach("", "", false))
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(why string) bool { return why == "" })
}

// FixedGateway says what depends on a host that has the containers' gateway address itself; empty if it has not.
func (h HostNet) FixedGateway() string {
	if !h.Gateway.IsValid() {
		return ""
	}
	return "its bridge " + h.DefaultBridge + " has the containers' gateway " + h.Gateway.String() + ", which the cluster cannot move: while the host is down, " +
		"containers that use it reach only each other, and connections through it break"
}

// FixedGatewayWarnings returns what a plan that empties the nodes says of those with a [HostNet.FixedGateway].
func FixedGatewayWarnings(nodes []Node) (warnings []string) {
	for _, n := range nodes {
		if text := n.Info.Net.Host.FixedGateway(); text != "" {
			warnings = append(warnings, "node "+n.Name+": "+text)
		}
	}
	return warnings
}

// WarnsOfFixedGateway tells whether the job has one of the [FixedGatewayWarnings] for the node.
func (m Maintenance) WarnsOfFixedGateway(node string) bool {
	return slices.ContainsFunc(m.Warnings, func(w string) bool { return Diagnostic{}.OrLegacy(w) == Diagnose(CodeFixedGateway, NodeRef(node)) })
}

// GatewayDiagnostic says whether containers need the node even when it is drained.
func (n Node) GatewayDiagnostic() Diagnostic {
	code := CodeNoFixedGateway
	if host := n.Info.Net.Host; host.Gateway.IsValid() {
		code = CodeFixedGateway
	} else if host.DefaultBridge == "" {
		code = CodeGatewayUnknown
	}
	return Diagnose(code, NodeRef(n.Name))
}

// GatewayCode returns the code of [Node.GatewayDiagnostic]. Only with [CodeNoFixedGateway] is a drained node safe to power off.
func (s MaintenanceStatus) GatewayCode(node string) string {
	switch i := slices.IndexFunc(s.Diagnostics, func(d Diagnostic) bool { return d.Object == NodeRef(node) }); {
	case i >= 0:
		return s.Diagnostics[i].Code
	case s.WarnsOfFixedGateway(node):
		return CodeFixedGateway
	case len(s.Diagnostics)+len(s.Warnings) == 0: // a master of an earlier release has nothing against it
		return CodeNoFixedGateway
	}
	return CodeGatewayUnknown
}
