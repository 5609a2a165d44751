package cluster

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// NetworkDriver says how a network's containers are connected.
type NetworkDriver string

// The network drivers.
const (
	DriverBridged NetworkDriver = "bridged" // ports of a bridge on the nodes' LAN, or on a VLAN of it
	DriverRouted  NetworkDriver = "routed"  // host routes and proxy ARP/NDP; no container's MAC address on the wire
	DriverVXLAN   NetworkDriver = "vxlan"   // an overlay between the nodes
)

// DefaultNetwork names the bridge that each agent is started with. It has no record.
const DefaultNetwork = "default"

// Bounds of networks.
const (
	MaxNetworks = 128
	maxSubnets  = 8
	maxVLAN     = 4094
	maxVNI      = 1<<24 - 1
	minMTU      = 1280 // the least that IPv6 takes
	maxMTU      = 65000
	maxNodes    = 1024 // in one network's list
)

// NetworkDef is the record of a network. Since [Format4].
type NetworkDef struct {
	Name    string        `json:"name"`
	ID      uint64        `json:"id"` // never reused; part of the names of its devices
	Driver  NetworkDriver `json:"driver"`
	Subnets []Subnet      `json:"subnets,omitempty"`
	Nodes   []string      `json:"nodes,omitempty"`  // empty: all
	Bridge  string        `json:"bridge,omitempty"` // bridged; empty: each node's default bridge
	VLAN    int           `json:"vlan,omitempty"`   // bridged; 0: untagged
	Uplink  string        `json:"uplink,omitempty"` // routed, or bridged with a VLAN; empty: each node finds it
	VNI     int           `json:"vni,omitempty"`    // vxlan
	MTU     int           `json:"mtu,omitempty"`    // 0: that of the bridge or uplink
	// GatewayNode has the gateway addresses of a vxlan network. It is one node, so that NAT state does not depend on where a container runs.
	GatewayNode   string    `json:"gateway_node,omitempty"`
	NAT           bool      `json:"nat,omitempty"`
	AllowSpoofing bool      `json:"allow_spoofing,omitempty"`
	Created       time.Time `json:"created"`

	// NATAddresses are spare addresses of the nodes' LAN that follow the gateway, at most one of each IP version. Since [Format5], as are the rest.
	NATAddresses []netip.Addr `json:"nat_addresses,omitempty"`
	Forwards     []Forward    `json:"forwards,omitempty"`
	Role         GatewayRole  `json:"gateway_role,omitzero"`

	// DNS: the gateway answers for the containers' names. AllowInbound: with NAT, it routes new connections to the containers' own
	// addresses. Nil in a request leaves the choice to the cluster. Nil in a record is no DNS, and all connections. Since [Format6].
	DNS          *bool `json:"dns,omitempty"`
	AllowInbound *bool `json:"allow_inbound,omitempty"`
}

// Clone returns a deep copy.
func (d NetworkDef) Clone() NetworkDef {
	d.Subnets, d.Nodes = slices.Clone(d.Subnets), slices.Clone(d.Nodes)
	d.NATAddresses, d.Forwards, d.Role = slices.Clone(d.NATAddresses), slices.Clone(d.Forwards), d.Role.Clone()
	if d.DNS != nil {
		d.DNS = new(*d.DNS)
	}
	if d.AllowInbound != nil {
		d.AllowInbound = new(*d.AllowInbound)
	}
	return d
}

// BlocksInbound tells whether the gateway lets in only answers and forwarded ports.
func (d NetworkDef) BlocksInbound() bool { return d.AllowInbound != nil && !*d.AllowInbound }

// On tells whether a node is meant to have the network.
func (d NetworkDef) On(node string) bool { return len(d.Nodes) == 0 || slices.Contains(d.Nodes, node) }

// SubnetOf finds the subnet that contains an address.
func (d NetworkDef) SubnetOf(a netip.Addr) (Subnet, bool) {
	if i := slices.IndexFunc(d.Subnets, func(s Subnet) bool { return s.Prefix.Contains(a) }); i >= 0 {
		return d.Subnets[i], true
	}
	return Subnet{}, false
}

// Validate checks what can be checked without knowing the cluster. The error is an [InvalidError].
func (d NetworkDef) Validate() error {
	if !nameRE().MatchString(d.Name) {
		return &InvalidError{"network", d.Name, "not a network name", nameRule}
	}
	if d.Name == DefaultNetwork {
		return &InvalidError{"network", d.Name, "that is the name of the nodes' own bridge", "choose another name"}
	}
	if !slices.Contains([]NetworkDriver{DriverBridged, DriverRouted, DriverVXLAN}, d.Driver) {
		return &InvalidError{"driver", string(d.Driver), "unknown", "use bridged, routed or vxlan"}
	}
	return cmp.Or(d.validateOptions(), d.validateValues(), d.validateSubnets(), d.validateNATAddresses())
}

// validateOptions refuses options that the driver would ignore.
func (d NetworkDef) validateOptions() error {
	bridged, overlay := d.Driver == DriverBridged, d.Driver == DriverVXLAN
	for _, o := range []struct {
		flag, value, needs string
		wrong              bool
	}{
		{"bridge", d.Bridge, "the driver bridged", d.Bridge != "" && !bridged},
		{"vlan", strconv.Itoa(d.VLAN), "the driver bridged", d.VLAN != 0 && !bridged},
		{"uplink", d.Uplink, "the driver routed, or --vlan", d.Uplink != "" && d.Driver != DriverRouted && d.VLAN == 0},
		{"mtu", strconv.Itoa(d.MTU), "the driver routed or vxlan, or --vlan", d.MTU != 0 && bridged && d.VLAN == 0},
		{"vni", strconv.Itoa(d.VNI), "the driver vxlan", d.VNI != 0 && !overlay},
		{"nat", "yes", "the driver vxlan", d.NAT && !overlay},
		{"gateway-node", d.GatewayNode, "the driver vxlan", d.GatewayNode != "" && !overlay},
		{"dns", "yes", "a gateway node, which the driver vxlan has with --nat or --gateway-node", d.ServesDNS() && !d.NAT && d.GatewayNode == ""},
		{"allow-inbound", "no", "--nat", d.BlocksInbound() && !d.NAT},
	} {
		if o.wrong {
			return &InvalidError{o.flag, o.value, "it applies only with " + o.needs, "leave it out"}
		}
	}
	if d.Bridge != "" && d.Uplink != "" {
		return &InvalidError{"uplink", d.Uplink, "given together with --bridge", "name either the device that carries the VLAN, or its bridge"}
	}
	return nil
}

func (d NetworkDef) validateValues() error {
	for _, o := range []struct {
		flag             string
		value, low, high int
	}{{"vlan", d.VLAN, 1, maxVLAN}, {"vni", d.VNI, 1, maxVNI}, {"mtu", d.MTU, minMTU, maxMTU}} {
		if o.value != 0 && (o.value < o.low || o.value > o.high) {
			return &InvalidError{o.flag, strconv.Itoa(o.value), "out of range", fmt.Sprintf("use %d to %d", o.low, o.high)}
		}
	}
	for _, o := range [][2]string{{"bridge", d.Bridge}, {"uplink", d.Uplink}} {
		if o[1] != "" && !ifnameRE().MatchString(o[1]) {
			return &InvalidError{o[0], o[1], "not the name of a network interface", "give the name that 'ip link' shows"}
		}
	}
	if len(d.Nodes) > maxNodes {
		return &InvalidError{"nodes", strconv.Itoa(len(d.Nodes)), fmt.Sprintf("more than %d", maxNodes), "name fewer, or none for all"}
	}
	for _, n := range d.Nodes {
		if err := ValidateNodeName(n); err != nil {
			return err
		}
	}
	if d.GatewayNode != "" && !d.On(d.GatewayNode) {
		return &InvalidError{"gateway-node", d.GatewayNode, "not one of the network's nodes", "choose one of --nodes"}
	}
	return nil
}

func (d NetworkDef) validateSubnets() error {
	if len(d.Subnets) > maxSubnets {
		return &InvalidError{"subnet", strconv.Itoa(len(d.Subnets)), fmt.Sprintf("more than %d subnets", maxSubnets), "give fewer"}
	}
	if len(d.Subnets) == 0 && (d.NAT || d.GatewayNode != "") {
		return &InvalidError{"subnet", "", "a network with a gateway node needs one", "for example --subnet 10.50.0.0/24"}
	}
	for i, s := range d.Subnets {
		if err := s.validate(); err != nil {
			return err
		}
		if s.Gateway.IsValid() && d.Driver == DriverRouted {
			return &InvalidError{"gateway", s.Gateway.String(), "in a routed network each container's node is its gateway", "leave it out, and keep --range clear of the router's address"}
		}
		for _, o := range d.Subnets[:i] {
			if o.Prefix.Overlaps(s.Prefix) {
				return &InvalidError{"subnet", s.Prefix.String(), "it overlaps " + o.Prefix.String(), "give each range of addresses once"}
			}
		}
	}
	return nil
}

// VXLANOverhead is how many bytes an overlay adds to a packet between nodes with such an address.
func VXLANOverhead(underlay netip.Addr) int {
	if underlay.Is6() {
		return 70
	}
	return 50
}

// NodeNet is what an agent says of its host's networks. An agent of an older release says nothing. Since [Format4].
type NodeNet struct {
	Networks []string          `json:"networks,omitempty"` // those that are set up, [DefaultNetwork] included
	Problems map[string]string `json:"problems,omitempty"` // by network: why it is not
	Underlay netip.Addr        `json:"underlay,omitzero"`  // the host's end of overlays
	MTU      int               `json:"mtu,omitempty"`      // of the device with that address
	Bridge   []netip.Prefix    `json:"bridge,omitempty"`   // the addresses of the default bridge
	// Addresses are all by which others know the host. Since [Format5].
	Addresses AddressSet `json:"addresses,omitempty"`
	// AntiSpoofing: [Reserved.AntiSpoofing] is in force for all its containers. Since [Format5].
	AntiSpoofing bool `json:"anti_spoofing,omitempty"`
	// Host has the host's own bridges, and what its firewall drops. Since [Format5].
	Host HostNet `json:"host,omitzero"`
	// Gateways is its fitness as the gateway of overlays. Since [Format5].
	Gateways NodeGateways `json:"gateways,omitzero"`
	// Stranded are the CTIDs of containers on the bridge of a network that the masters no longer have. Since [Format6].
	Stranded []string `json:"stranded,omitempty"`
}

// Has tells whether a network is set up.
func (n NodeNet) Has(network string) bool { return slices.Contains(n.Networks, network) }

// Equal compares two reports.
func (n NodeNet) Equal(o NodeNet) bool {
	return slices.Equal(n.Networks, o.Networks) && maps.Equal(n.Problems, o.Problems) && n.Underlay == o.Underlay && n.MTU == o.MTU && slices.Equal(n.Bridge, o.Bridge) &&
		n.Addresses == o.Addresses && n.AntiSpoofing == o.AntiSpoofing && n.Host.Equal(o.Host) && n.Gateways.Equal(o.Gateways) && slices.Equal(n.Stranded, o.Stranded)
}

// Clone returns a deep copy.
func (n NodeNet) Clone() NodeNet {
	n.Networks, n.Problems, n.Bridge = slices.Clone(n.Networks), maps.Clone(n.Problems), slices.Clone(n.Bridge)
	n.Host, n.Gateways.Unfit, n.Stranded = n.Host.Clone(), maps.Clone(n.Gateways.Unfit), slices.Clone(n.Stranded)
	return n
}

// NodeNetwork is a network as the leader orders it of one node.
type NodeNetwork struct {
	NetworkDef
	Gateway bool         `json:"is_gateway,omitempty"` // see [NetworkDef.MayAnswer]
	Peers   []netip.Addr `json:"peers,omitempty"`      // vxlan: the underlay addresses of the other nodes
	// Only the GatewayNode is told these.
	Routes   []ForwardRoute    `json:"routes,omitempty"`   // in place of Forwards
	Contacts map[string]string `json:"contacts,omitempty"` // by name: the addresses of the agents that Role names
	Zone     Zone              `json:"zone,omitzero"`
}

// Rules is equal for two orders under which the gateway translates and filters alike.
func (n NodeNetwork) Rules() string {
	type route struct { // as agents before Format6 print it
		Protocol       string
		Listen, Target netip.AddrPort
	}
	var routes []route
	var newer []byte
	for i, r := range n.Routes {
		if routes = append(routes, route{r.Protocol, r.Listen, r.Target}); r.LastPort != 0 {
			newer = fmt.Appendf(newer, " %d-%d", i, r.LastPort)
		}
	}
	if n.ServesDNS() || n.BlocksInbound() {
		newer = fmt.Appendf(newer, " %t %t", n.ServesDNS(), n.BlocksInbound())
	}
	sum := sha256.Sum256(append(fmt.Append(nil, n.NATAddresses, routes), newer...))
	return hex.EncodeToString(sum[:8])
}

// NetworkStatus is a network with what uses it.
type NetworkStatus struct {
	NetworkDef
	Ready      []string          `json:"ready"`              // nodes that have set it up
	Problems   map[string]string `json:"problems,omitempty"` // by node: why it has not
	Containers int               `json:"containers"`
	Leases     []AddressLease    `json:"leases,omitempty"` // only if the network was asked for by name
	// GatewayProblem says why its gateway does not work as the record says; empty if it does.
	GatewayProblem string `json:"gateway_problem,omitempty"`
	// DNSProblem says why its gateway does not answer for names although it should. Since [Format6].
	DNSProblem string `json:"dns_problem,omitempty"`
}

// AddressLease is one container's interface in a network.
type AddressLease struct {
	CTID      string   `json:"ctid"`
	Name      string   `json:"name,omitempty"`
	Interface string   `json:"interface"`
	Addresses []string `json:"addresses,omitempty"`
}

// AddressProbe asks a node which of some addresses answer ARP or neighbour solicitations in a network.
type AddressProbe struct {
	Network   string       `json:"network,omitempty"` // empty: a bridge of the node
	Bridge    string       `json:"bridge,omitempty"`  // empty: its default one
	Addresses []netip.Addr `json:"addresses"`
}

// MaxProbe bounds the addresses of one [AddressProbe].
const MaxProbe = 256
