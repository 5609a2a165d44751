package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostaddr"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostfw"
)

// Host keeps the cluster's networks set up on this host.
type Host struct {
	Bridge  string // the default bridge
	Gateway string // of containers on it that name none

	Firewall FirewallMode

	defs atomic.Pointer[[]cluster.NodeNetwork]

	mu    sync.Mutex // held while devices are changed
	facts hostFacts
	own   cluster.AddressSet
	tidy  *[]cluster.NodeNetwork // the defs beside which no other network is left

	surveying sync.Mutex
	surveyed  cluster.HostNet
	firewall  hostfw.Keeper
}

// Define says which networks the host is to have. It does not block; see [Host.Sync].
func (h *Host) Define(networks []cluster.NodeNetwork) { h.defs.Store(&networks) }

// Defined returns what Define was last given; ok is false before that.
func (h *Host) Defined() (networks []cluster.NodeNetwork, ok bool) {
	if p := h.defs.Load(); p != nil {
		return *p, true
	}
	return nil, false
}

// Sync sets up or repairs every network, removes the devices of those that are gone, and reserves the host's own addresses. A network
// that cannot be set up is no error, but one of the Problems. underlay is the node's address.
func (h *Host) Sync(underlay netip.Addr) (cluster.NodeNet, error) {
	status, err := h.syncDevices(underlay)
	host, failure := h.survey(underlay) // without mu, which a migration needs
	status.Host = host
	return status, errors.Join(err, failure)
}

func (h *Host) syncDevices(underlay netip.Addr) (cluster.NodeNet, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	status, err := h.syncNetworks(underlay)
	own, failure := hostaddr.Own(h.Bridge)
	vnis, unlisted := redump(ownVNIs)
	if failure = errors.Join(failure, unlisted); failure == nil {
		h.own, failure = own, reserveOwn(cluster.Reserved{Addresses: own, VNIs: vnis})
	}
	status.Addresses = h.own
	return status, errors.Join(err, failure)
}

func (h *Host) syncNetworks(underlay netip.Addr) (cluster.NodeNet, error) {
	h.facts = hostFacts{bridge: h.Bridge, underlay: underlay}
	if l, err := linkWith(underlay); err == nil {
		h.facts.mtu = l.Attrs().MTU
	}
	status := cluster.NodeNet{Networks: []string{cluster.DefaultNetwork}, Underlay: underlay, MTU: h.facts.mtu, Bridge: prefixesOf(h.Bridge)}
	defs := h.defs.Load()
	if defs == nil {
		return status, nil
	}
	var err error
	if defs != h.tidy { // listing the devices of a full node is expensive
		var left []string
		if left, err = removeOthers(*defs); len(left) == 0 && err == nil { // first: a new network may have the VNI or VLAN of one that is gone
			h.tidy = defs
		}
		status.Stranded = ownersOf(left)
	}
	for _, n := range *defs {
		_, err := h.setUp(n)
		if err == nil {
			status.Networks = append(status.Networks, n.Name)
			continue
		}
		if status.Problems == nil {
			status.Problems = map[string]string{}
		}
		status.Problems[n.Name] = fmt.Sprintf("%.200s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return status, err
}

// setUp tries again after a dump that a concurrent change of devices has interrupted. mu is held.
func (h *Host) setUp(n cluster.NodeNetwork) (s segment, err error) {
	if err := n.Validate(); err != nil { // of a newer release, perhaps
		return s, err
	}
	h.facts.bridge = h.Bridge
	return redump(func() (segment, error) { return driverOf(n.Driver).setUp(n, h.facts) })
}

func redump[T any](dump func() (T, error)) (v T, err error) {
	for range 10 {
		if v, err = dump(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return v, err
}

// removeOthers deletes the devices of networks that are not listed, but for those to which something is attached. It returns those ports.
func removeOthers(networks []cluster.NodeNetwork) (left []string, err error) {
	links, err := redump(netlink.LinkList)
	errs := []error{err}
	for _, br := range links {
		number, ok := strings.CutPrefix(br.Attrs().Name, bridgePrefix)
		id, err := strconv.ParseUint(number, 10, 64)
		if !ok || err != nil || br.Type() != "bridge" || slices.ContainsFunc(networks, func(n cluster.NodeNetwork) bool { return n.ID == id }) {
			continue
		}
		port, before := deviceName(portPrefix, id), len(left)
		for _, l := range ports(links, br) {
			if l.Attrs().Name != port {
				left = append(left, l.Attrs().Name)
			}
		}
		if len(left) == before {
			errs = append(errs, resignGateway(id, br), Detach(port), Detach(br.Attrs().Name))
		}
	}
	return left, errors.Join(errs...)
}

// ownersOf returns the containers that have one of these devices as the host's end of an interface.
func ownersOf(devices []string) (ctids []string) {
	for _, name := range devices {
		first, _, _ := strings.Cut(name, ".")
		if ctid, ok := strings.CutPrefix(first, hostPrefix); ok && cluster.ValidateCTID(ctid) == nil {
			ctids = append(ctids, ctid)
		}
	}
	slices.Sort(ctids)
	return slices.Compact(ctids)
}

// linkWith finds the device that has an address.
func linkWith(ip netip.Addr) (netlink.Link, error) {
	all, err := redump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if i := slices.IndexFunc(all, func(a netlink.Addr) bool { return addrOf(a.IP) == ip }); i >= 0 {
		return netlink.LinkByIndex(all[i].LinkIndex)
	}
	return nil, cmp.Or(err, fmt.Errorf("no device has the address %s", ip))
}

// prefixesOf lists the first few lasting global addresses of a device.
func prefixesOf(device string) (all []netip.Prefix) {
	const most = 16
	l, err := netlink.LinkByName(device)
	if err != nil {
		return nil
	}
	addrs, _ := redump(func() ([]netlink.Addr, error) { return netlink.AddrList(l, netlink.FAMILY_ALL) })
	for _, a := range addrs {
		temporary := a.IP.To4() == nil && a.Flags&unix.IFA_F_TEMPORARY != 0
		if bits, _ := a.Mask.Size(); a.Scope == unix.RT_SCOPE_UNIVERSE && !temporary && len(all) < most {
			all = append(all, netip.PrefixFrom(addrOf(a.IP), bits))
		}
	}
	return all
}

// find returns a network, set up. The empty name is the given bridge, or the default one.
func (h *Host) find(name, bridge string) (cluster.NetworkDef, segment, error) {
	if name == "" {
		var err error
		if bridge = cmp.Or(bridge, h.Bridge); cluster.IsNetworkBridge(bridge) {
			err = fmt.Errorf("%s is the bridge of a created network; join that with 'set --network'", bridge)
		}
		return cluster.NetworkDef{AllowSpoofing: !filtersBridge(bridge)}, segment{bridge: bridge}, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	networks, _ := h.Defined()
	i := slices.IndexFunc(networks, func(n cluster.NodeNetwork) bool { return n.Name == name })
	if i < 0 {
		return cluster.NetworkDef{}, segment{}, fmt.Errorf("this node does not have the network %s", name)
	}
	s, err := h.setUp(networks[i])
	if err != nil {
		err = fmt.Errorf("network %s: %w", name, err)
	}
	return networks[i].NetworkDef, s, err
}

// Interfaces works out how a container is attached here. One without a MAC address has no interfaces.
func (h *Host) Interfaces(ctid string, n cluster.Network) (all Interfaces, err error) {
	if n.MAC == "" {
		return nil, nil
	}
	var defaults []netip.Addr // the gateways of the default routes so far
	own := n.RoutesInForce()
	for _, r := range own {
		if r.To.Bits() == 0 {
			defaults = append(defaults, r.Via)
		}
	}
	for _, f := range n.All() {
		number, _ := cluster.InterfaceNumber(f.Name)
		c := Config{Host: HostName(ctid), MAC: f.MAC, Addresses: cluster.StaticAddresses(f.Addresses), DHCP: f.DHCP(), Rate: n.Rate}
		if number == 0 {
			c.Bridge, c.Gateway = n.Bridge, n.Gateway
		} else {
			c.Host, c.Guest = c.Host+"."+strconv.Itoa(number), f.Name
		}
		def, s, failure := h.find(f.Network, c.Bridge)
		err = errors.Join(err, failure)
		c.Bridge, c.Uplink, c.Driver, c.AntiSpoofing = s.bridge, s.uplink, def.Driver, !def.AllowSpoofing
		v6 := strings.Contains(h.Gateway, ":")
		if number == 0 && f.Network == "" && len(c.Addresses) > 0 && (!c.DHCP || v6) && !slices.ContainsFunc(defaults, func(gw netip.Addr) bool { return gw.Is6() == v6 }) {
			c.Gateway = cmp.Or(c.Gateway, h.Gateway)
		}
		if gw, err := netip.ParseAddr(c.Gateway); err == nil {
			defaults = append(defaults, gw)
		}
		c.Routes = routesOf(def, c.Addresses, &defaults)
		for _, r := range own {
			if r.Interface == f.Name {
				c.Routes = append(slices.DeleteFunc(c.Routes, func(o Route) bool { return o.To == r.To }), Route{r.To, r.Via})
			}
		}
		if c.DHCP && number == 0 { // its server names the gateway
			defaults = append(defaults, netip.IPv4Unspecified())
		}
		all = append(all, c)
	}
	return all, err
}

// routesOf returns an interface's routes. The first interface that has a gateway of a family gets its default route.
func routesOf(def cluster.NetworkDef, addresses []string, defaults *[]netip.Addr) (routes []Route) {
	for _, a := range addresses {
		ip := cluster.AddrOf(a)
		subnet, _ := def.SubnetOf(ip)
		via, anywhere := subnet.Gateway, netip.IPv4Unspecified()
		if ip.Is6() {
			anywhere = netip.IPv6Unspecified()
		}
		if def.Driver == cluster.DriverRouted {
			if via = routedGateway4.Addr(); ip.Is6() {
				via = routedGateway6.Addr()
			}
			if r := (Route{subnet.Prefix, via}); r.To.IsValid() && !slices.Contains(routes, r) {
				routes = append(routes, r)
			}
		}
		if via.IsValid() && !slices.ContainsFunc(*defaults, func(gw netip.Addr) bool { return gw.Is6() == ip.Is6() }) {
			*defaults = append(*defaults, via)
			routes = append(routes, Route{netip.PrefixFrom(anywhere, 0), via})
		}
	}
	return routes
}
