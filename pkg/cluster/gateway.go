package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// GatewayPromise is how long a witness's word lets a gateway answer without a lease.
const GatewayPromise = 15 * time.Second

// MaxWitnesses bounds the witnesses of one gateway.
const MaxWitnesses = 3

// GatewayRole says under which terms a network's GatewayNode may answer. The zero value is that of a record from before [Format5]:
// the node answers without an end. docs/design/fencing.md has the protocol.
type GatewayRole struct {
	Epoch uint64 `json:"epoch"` // raised with every change of the node or of its witnesses
	Since uint64 `json:"since"` // the epoch at which the node got the role
	// Witnesses can prolong the node's right while it has no lease, and must agree before it is replaced. Without any it answers
	// without an end, and is replaced only when it has given the role up.
	Witnesses []string `json:"witnesses,omitempty"`
	Pinned    string   `json:"pinned,omitempty"` // why there are none
	// Former are the terms of earlier epochs under which a node may still be answering.
	Former []GatewayTenure `json:"former,omitempty"`
	// From is the node whose tracked connections are still to be fetched.
	From    string `json:"from,omitempty"`
	Serving bool   `json:"serving,omitempty"` // the node has confirmed that it has taken over
	Lost    string `json:"lost,omitempty"`    // why the connections did not come along then
}

// GatewayTenure is a node's right to answer, on the word of these witnesses.
type GatewayTenure struct {
	Node      string   `json:"node"`
	Witnesses []string `json:"witnesses,omitempty"`
	Forced    bool     `json:"forced,omitempty"` // an admin has said that the node is down
}

// Clone returns a deep copy.
func (r GatewayRole) Clone() GatewayRole {
	r.Witnesses, r.Former = slices.Clone(r.Witnesses), slices.Clone(r.Former)
	for i := range r.Former {
		r.Former[i].Witnesses = slices.Clone(r.Former[i].Witnesses)
	}
	return r
}

// WitnessesToKeep is how many of its witnesses a gateway without a lease needs.
func WitnessesToKeep(of int) int { return (of + 1) / 2 }

// WitnessesToReplace is how many must agree to its replacement: so many that the others are too few to keep it.
func WitnessesToReplace(of int) int { return of - WitnessesToKeep(of) + 1 }

// MayAnswer tells whether node is the gateway, and no other can still be answering.
func (d NetworkDef) MayAnswer(node string) bool {
	return d.GatewayNode == node && node != "" && !slices.ContainsFunc(d.Role.Former, func(t GatewayTenure) bool { return t.Node != node })
}

// HoldsGateway tells whether node is the gateway, may still be answering as one, or has connections that the next one needs.
func (d NetworkDef) HoldsGateway(node string) bool {
	return node != "" && (d.GatewayNode == node || d.Role.From == node || slices.ContainsFunc(d.Role.Former, func(t GatewayTenure) bool { return t.Node == node }))
}

// HasWitness tells whether a gateway may count on node's word.
func (d NetworkDef) HasWitness(node string) bool {
	return slices.Contains(d.Role.Witnesses, node) || slices.ContainsFunc(d.Role.Former, func(t GatewayTenure) bool { return slices.Contains(t.Witnesses, node) })
}

// NATAddress returns the one of the family of ip; the zero value if there is none.
func (d NetworkDef) NATAddress(ip netip.Addr) netip.Addr {
	for _, a := range d.NATAddresses {
		if a.Is4() == ip.Is4() {
			return a
		}
	}
	return netip.Addr{}
}

func (d NetworkDef) validateNATAddresses() error {
	for _, a := range d.NATAddresses {
		_, inside := d.SubnetOf(a)
		why, do := "", ""
		switch {
		case !a.IsGlobalUnicast() || a.Zone() != "" || a.Is4In6():
			why, do = "not a unicast address", "give a spare address of the nodes' LAN"
		case !d.NAT:
			why, do = "the network has no NAT", "only a vxlan network that is created with --nat can have one"
		case inside:
			why, do = "it is in the network itself", "give a spare address of the nodes' LAN"
		case !slices.ContainsFunc(d.Subnets, func(s Subnet) bool { return s.Prefix.Addr().Is4() == a.Is4() }):
			why, do = "the network has no subnet of that IP version", "give an address of the other"
		case len(d.NATAddresses) > 2 || len(d.NATAddresses) == 2 && d.NATAddresses[0].Is4() == d.NATAddresses[1].Is4():
			why, do = "more than one of an IP version", "give at most one IPv4 and one IPv6 address"
		default:
			continue
		}
		return &InvalidError{"nat-address", a.String(), why, do}
	}
	return nil
}

// MaxForwards bounds the forwarded ports of one network.
const MaxForwards = 512

// MaxShiftedPorts bounds the ports of a network's ranges that lead to other port numbers. The gateway needs an entry for each.
const MaxShiftedPorts = 4096

// Forward publishes a container's port on its network's NAT addresses. Since [Format5].
type Forward struct {
	Protocol   string `json:"protocol"` // tcp or udp
	Port       int    `json:"port"`
	CTID       string `json:"ctid"`
	TargetPort int    `json:"target_port"`
	// Created is when the container was: a later one with the same CTID does not inherit the port.
	Created time.Time `json:"container_created,omitzero"`
	// LastPort ends a range that begins at Port, and leads to as many ports from TargetPort on; 0: one port. Since [Format6].
	LastPort int `json:"last_port,omitempty"`
}

// Last is the highest published port.
func (f Forward) Last() int { return cmp.Or(f.LastPort, f.Port) }

// Ports are the published ones, as in 80 or 8000-8009.
func (f Forward) Ports() string { return f.portsFrom(f.Port) }

// TargetPorts are the container's, in the same form.
func (f Forward) TargetPorts() string { return f.portsFrom(f.TargetPort) }

func (f Forward) portsFrom(first int) string {
	if f.LastPort == 0 {
		return strconv.Itoa(first)
	}
	return fmt.Sprintf("%d-%d", first, first+f.LastPort-f.Port)
}

// ParsePorts reads what [Forward.Ports] writes. last is 0 for one port. [Forward.Validate] checks the values.
func ParsePorts(text string) (first, last int, err error) {
	from, to, ranged := strings.Cut(text, "-")
	if !ranged {
		to = from
	}
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	if cmp.Or(err1, err2) != nil || !AllDigits(from) || !AllDigits(to) || last < first {
		return 0, 0, &InvalidError{"port", text, "not a port number or a range of them", "give one of 1 to 65535, or FIRST-LAST"}
	}
	if last == first {
		last = 0
	}
	return first, last, nil
}

// Label is the port as in 80/tcp, or 8000-8009/udp.
func (f Forward) Label() string { return f.Ports() + "/" + f.Protocol }

// Validate checks the protocol and the ports. The error is an [InvalidError].
func (f Forward) Validate() error {
	if f.Protocol != "tcp" && f.Protocol != "udp" {
		return &InvalidError{"protocol", f.Protocol, "unknown", "use tcp or udp"}
	}
	for _, port := range []int{f.Port, f.TargetPort} {
		if port < 1 || port > 65535 {
			return &InvalidError{"port", strconv.Itoa(port), "out of range", "use 1 to 65535"}
		}
	}
	switch {
	case f.LastPort == 0:
	case f.LastPort <= f.Port || f.LastPort > 65535:
		return &InvalidError{"port", f.Ports(), "not a range of ports", "give a last port above the first, up to 65535"}
	case f.TargetPort+f.LastPort-f.Port > 65535:
		return &InvalidError{"port", f.TargetPorts(), "the container's ports end above 65535", "begin them lower"}
	}
	return nil
}

// ForwardStatus is a forward with its present addresses. It is not stored.
type ForwardStatus struct {
	Network string `json:"network"`
	Forward
	Name   string         `json:"name,omitempty"` // of the container
	Routes []ForwardRoute `json:"routes"`         // empty while the container has no fitting address in the network
}

// ForwardRoute is a forward in one IP version.
type ForwardRoute struct {
	Protocol string         `json:"protocol"`
	Listen   netip.AddrPort `json:"listen"`
	Target   netip.AddrPort `json:"target"`
	LastPort int            `json:"last_port,omitempty"` // see [Forward.LastPort]
}

// RoutesOf leads each NAT address to the container's first address of that IP version in the network.
func (d NetworkDef) RoutesOf(f Forward, c Container) []ForwardRoute {
	routes := []ForwardRoute{}
	for _, netif := range c.Spec.Net.All() {
		for _, a := range StaticAddresses(netif.Addresses) {
			ip := AddrOf(a)
			listen := netip.AddrPortFrom(d.NATAddress(ip), uint16(f.Port))
			if netif.Network == d.Name && listen.IsValid() && !slices.ContainsFunc(routes, func(r ForwardRoute) bool { return r.Listen == listen }) {
				routes = append(routes, ForwardRoute{Protocol: f.Protocol, Listen: listen, Target: netip.AddrPortFrom(ip, uint16(f.TargetPort)), LastPort: f.LastPort})
			}
		}
	}
	return routes
}

// NodeGateways is what an agent says of its fitness as a gateway. One of an older release says nothing. Since [Format5].
type NodeGateways struct {
	// Fenced: as a gateway it stops when its right ends, and it can be a witness.
	Fenced bool              `json:"fenced,omitempty"`
	Unfit  map[string]string `json:"unfit,omitempty"` // by network: why it cannot be the gateway
	// Leaving is [LeavingAgent] or [LeavingHost] once its agent has been told to end.
	Leaving string `json:"leaving,omitempty"`
}

// Why an agent ends.
const (
	LeavingAgent = "agent" // it is stopped or restarted, and the host runs on
	LeavingHost  = "host"  // the host shuts down
)

// Equal compares two reports.
func (g NodeGateways) Equal(o NodeGateways) bool {
	return g.Fenced == o.Fenced && g.Leaving == o.Leaving && maps.Equal(g.Unfit, o.Unfit)
}

// GatewayReport is how one node stands to the gateway of one network. Only the leader's memory has it.
type GatewayReport struct {
	ID uint64 `json:"id"` // of the network
	// Epoch is on the node's disk, and the node answers under no earlier terms.
	Epoch uint64 `json:"epoch"`
	// Promised: as a witness it has given its word to an earlier gateway, and that word may still hold.
	Promised bool `json:"promised,omitempty"`
	// Serving: it has set the gateway up, with the rules that [NodeNetwork.Rules] gives as Rules.
	Serving bool   `json:"serving,omitempty"`
	Rules   string `json:"rules,omitempty"`
	Lost    string `json:"lost,omitempty"` // see [GatewayRole.Lost]
	// Ahead is what the node knows, if the leader's record is older: the store was restored from a snapshot.
	Ahead *GatewayHolder `json:"ahead,omitempty"`
}

// GatewayHolder is a gateway node with its terms.
type GatewayHolder struct {
	Node string      `json:"node"`
	Role GatewayRole `json:"role"`
}

// GatewaySurvey is a node's answer about a network's gateway.
type GatewaySurvey struct {
	Unfit    string            `json:"unfit,omitempty"`    // why it cannot be the gateway
	Answered map[string]string `json:"answered,omitempty"` // by NAT address: the MAC address of whoever has it on the LAN
	// Kept and Broken count the open connections through it that would survive a handover, and those that would not.
	Kept   int `json:"kept,omitempty"`
	Broken int `json:"broken,omitempty"`
}

// GatewayMove is the handover of a network's gateway in a [Maintenance]. Since [Format5].
type GatewayMove struct {
	Network string    `json:"network"`
	From    string    `json:"from"`
	To      string    `json:"to,omitempty"`
	State   MoveState `json:"state"`
	Reason  string    `json:"reason,omitempty"`
	// Kept and Broken count the open connections when the plan was made; see [GatewaySurvey]. Counted is false if From did not tell.
	Kept    int       `json:"connections_kept"`
	Broken  int       `json:"connections_broken"`
	Counted bool      `json:"counted"`
	Started time.Time `json:"started,omitzero"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Reason
}
