package network

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostfw"
)

// FirewallMode says what the agent does about the host's own firewall.
type FirewallMode string

// The modes. The empty one is FirewallOpen.
const (
	FirewallOpen  FirewallMode = "open"  // it adds rules to iptables for its containers' traffic, and tests the result
	FirewallCheck FirewallMode = "check" // it only tests
	FirewallOff   FirewallMode = "off"   // it does neither
)

// Validate refuses an unknown mode.
func (m FirewallMode) Validate() error {
	if !slices.Contains([]FirewallMode{"", FirewallOpen, FirewallCheck, FirewallOff}, m) {
		return &cluster.InvalidError{What: "firewall", Got: string(m), Why: "unknown", Do: "use open, check or off"}
	}
	return nil
}

// multicastPort joins the default bridges of an installation whose overlay vzcluster-setup has made itself.
const multicastPort = "vxlan-vz"

// Test packets stay in a namespace without links. They have these documentation addresses where no real one is known.
var (
	sampleSubnets = []cluster.Subnet{{Prefix: netip.MustParsePrefix("203.0.113.0/24")}, {Prefix: netip.MustParsePrefix("2001:db8:1::/64")}}
	sampleOutside = map[bool]netip.Addr{false: netip.MustParseAddr("198.51.100.7"), true: netip.MustParseAddr("2001:db8:2::7")}
)

// needs is the traffic of containers on this host, with where the report says that it is dropped.
type needs struct {
	paths   []hostfw.Path
	entries []entry
	own     map[netip.Addr]bool // the host's ends of tunnels, and its name servers
}

type entry struct {
	in  *map[string]string
	key string
}

func (n *needs) add(in *map[string]string, key string, p hostfw.Path) {
	if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil || p.Near.Is4() {
		n.paths, n.entries = append(n.paths, p), append(n.entries, entry{in, key})
	}
}

func (n *needs) report(to *cluster.HostNet, r hostfw.Result) {
	to.Untested = r.Untested
	for i, why := range r.Dropped {
		if why != "" {
			note(n.entries[i].in, n.entries[i].key, why)
		}
	}
}

// needsOf lists the traffic on the host's bridges and in the networks whose devices exist.
func (h *Host) needsOf(report *cluster.HostNet, underlay netip.Addr) (n needs) {
	n.own = map[netip.Addr]bool{underlay: underlay.IsValid()}
	port, _ := netlink.LinkByName(multicastPort)
	if tunnel, ok := port.(*netlink.Vxlan); ok {
		n.multicast(report, addrOf(tunnel.SrcAddr), h.subnetsOf(h.Bridge))
	}
	for _, name := range report.Bridges {
		n.bridged(&report.Unusable, name, name, h.subnetsOf(name))
	}
	networks, _ := h.Defined()
	for _, def := range networks {
		own, subnets := deviceName(bridgePrefix, def.ID), def.Subnets
		if len(subnets) == 0 {
			subnets = sampleSubnets
		}
		for _, s := range def.Subnets {
			n.own[s.Gateway] = n.own[s.Gateway] || def.ServesDNS()
		}
		switch {
		case def.Driver == cluster.DriverRouted:
			uplink, _ := routedUplink(def.Uplink, underlay)
			for _, s := range subnets {
				n.routed(&report.Blocked, cluster.FamilyKey(def.Name, s.Prefix.Addr()), own, uplink, s, hostfw.Outward, hostfw.Inward)
			}
		case def.Driver == cluster.DriverVXLAN:
			n.bridged(&report.Blocked, def.Name, own, subnets)
			n.overlay(report, def, underlay)
		case def.VLAN == 0:
			n.bridged(&report.Blocked, def.Name, cmp.Or(def.Bridge, h.Bridge), subnets)
		default:
			n.bridged(&report.Blocked, def.Name, own, subnets)
		}
	}
	return n
}

// subnetsOf returns a subnet of each IP version for containers on one of the host's bridges.
func (h *Host) subnetsOf(bridge string) []cluster.Subnet {
	subnets, known := slices.Clone(sampleSubnets), prefixesOf(bridge)
	if gateway, err := netip.ParseAddr(h.Gateway); err == nil && bridge == h.Bridge {
		known = append(known, netip.PrefixFrom(gateway, gateway.BitLen()-8))
	}
	for i, s := range subnets {
		if j := slices.IndexFunc(known, func(p netip.Prefix) bool {
			return p.Addr().Is4() == s.Prefix.Addr().Is4() && p.Bits() < p.Addr().BitLen()-2
		}); j >= 0 {
			subnets[i] = cluster.Subnet{Prefix: known[j].Masked()}
		}
	}
	return subnets
}

// samples returns two addresses for containers in a subnet that are not the host's.
func (n *needs) samples(s cluster.Subnet) (near, far netip.Addr) {
	for _, near = s.Pool(); n.own[near]; {
		near = near.Prev()
	}
	for far = near.Prev(); n.own[far]; {
		far = far.Prev()
	}
	return near, far
}

func (n *needs) bridged(in *map[string]string, key, bridge string, subnets []cluster.Subnet) {
	br, err := netlink.LinkByName(bridge)
	if err != nil { // reported as missing
		return
	}
	for _, s := range subnets {
		near, far := n.samples(s)
		n.add(in, cluster.FamilyKey(key, near), hostfw.Path{Kind: hostfw.Bridged, Device: hostfw.DeviceOf(br), Near: near, Far: []netip.Addr{far}})
	}
}

func (n *needs) routed(in *map[string]string, key, bridge string, uplink netlink.Link, s cluster.Subnet, kinds ...hostfw.Kind) {
	br, err := netlink.LinkByName(bridge)
	if err != nil || uplink == nil {
		return
	}
	near, _ := n.samples(s)
	for _, kind := range kinds {
		n.add(in, key, hostfw.Path{Kind: kind, Device: hostfw.DeviceOf(br), Uplink: hostfw.DeviceOf(uplink), Near: near, Far: []netip.Addr{sampleOutside[near.Is6()]}})
	}
}

// overlay adds the tunnel, and what the node would route as the gateway, which it may become at any time.
func (n *needs) overlay(report *cluster.HostNet, def cluster.NodeNetwork, underlay netip.Addr) {
	peers := slices.DeleteFunc(slices.Clone(def.Peers), func(p netip.Addr) bool { return p.Is4() != underlay.Is4() || p == underlay })
	if link, err := linkWith(underlay); err == nil && len(peers) > 0 {
		n.add(&report.Blocked, def.Name, hostfw.Path{Kind: hostfw.Tunnel, Uplink: hostfw.DeviceOf(link), Near: underlay, Far: peers})
	}
	if def.GatewayNode == "" && !def.NAT {
		return
	}
	uplink, _ := findUplink("", underlay)
	for _, s := range def.Subnets {
		kinds := []hostfw.Kind{hostfw.Outward}
		if !def.NAT {
			kinds = append(kinds, hostfw.Inward)
		} else if def.NATAddress(s.Prefix.Addr()).IsValid() {
			kinds = append(kinds, hostfw.Forwarded)
		}
		n.routed(&report.NoRouting, def.Name, deviceName(bridgePrefix, def.ID), uplink, s, kinds...)
		if br, err := netlink.LinkByName(deviceName(bridgePrefix, def.ID)); err == nil && def.ServesDNS() {
			client, _ := n.samples(s)
			n.add(&report.NoDNS, def.Name, hostfw.Path{Kind: hostfw.DNS, Device: hostfw.DeviceOf(br), Near: s.Gateway, Far: []netip.Addr{client}})
		}
	}
}

// multicast adds the tunnel of the default bridge, whose peers are unknown but in the LAN, and its gateway's NAT.
func (n *needs) multicast(report *cluster.HostNet, own netip.Addr, subnets []cluster.Subnet) {
	link, err := linkWith(own)
	if err != nil {
		return
	}
	n.own[own] = true
	for _, lan := range prefixesOf(link.Attrs().Name) {
		if lan.Addr() == own {
			peer, _ := n.samples(cluster.Subnet{Prefix: lan.Masked()})
			n.add(&report.Unusable, report.DefaultBridge, hostfw.Path{Kind: hostfw.Tunnel, Uplink: hostfw.DeviceOf(link), Near: own, Far: []netip.Addr{peer}, From: lan})
		}
	}
	if report.Gateway.IsValid() {
		uplink, _ := findUplink("", own)
		n.routed(&report.NoRouting, cluster.DefaultNetwork, report.DefaultBridge, uplink, subnets[0], hostfw.Outward)
	}
}

// keepFirewall does what the mode says, and adds what the firewall drops to the report.
func (h *Host) keepFirewall(report *cluster.HostNet, underlay netip.Addr) error {
	var n needs
	var open []hostfw.Path
	if h.Firewall != FirewallOff {
		n = h.needsOf(report, underlay)
	}
	if h.Firewall != FirewallCheck {
		open = n.paths
	}
	result, err := h.firewall.Sync(open, n.paths)
	n.report(report, result)
	if err != nil {
		return fmt.Errorf("rules in the host's firewall: %w", err)
	}
	return nil
}

// CheckFirewall returns the report that an agent would give of the host, once it has added its rules. It changes nothing.
func (h *Host) CheckFirewall() (cluster.HostNet, error) {
	report, err := h.bridges()
	if err != nil || h.Firewall == FirewallOff {
		return report, err
	}
	var underlay netip.Addr
	networks, _ := h.Defined()
	for _, def := range networks {
		port, _ := netlink.LinkByName(deviceName(portPrefix, def.ID))
		if tunnel, ok := port.(*netlink.Vxlan); ok {
			underlay = addrOf(tunnel.SrcAddr)
		}
	}
	n := h.needsOf(&report, underlay)
	open := []hostfw.Path{}
	if h.Firewall != FirewallCheck {
		open = n.paths
	}
	n.report(&report, hostfw.Test(n.paths, open))
	return report, nil
}
