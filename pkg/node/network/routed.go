package network

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// RouteProtocol marks the host routes of routed containers, for a routing daemon to export. iproute2's rt_protos does not assign it.
const RouteProtocol = 118

// The gateway of routed containers is the same on every node, so a migration changes nothing inside them.
var (
	routedGateway4 = netip.MustParsePrefix("169.254.0.1/32")
	routedGateway6 = netip.MustParsePrefix("fe80::1/64")
	routedMAC      = net.HardwareAddr{0xfe, 0x76, 0x7a, 0, 0, 1}
)

// routedDriver has a bridge without an uplink. The host routes between the two, and answers ARP and NDP for its containers.
type routedDriver struct{}

func (routedDriver) router() net.HardwareAddr { return routedMAC }

func (routedDriver) setUp(n cluster.NodeNetwork, h hostFacts) (segment, error) {
	uplink, err := routedUplink(n.Uplink, h.underlay)
	if err != nil {
		return segment{}, err
	}
	mtu := cmp.Or(n.MTU, uplink.Attrs().MTU)
	br, err := ensureBridge(n.ID, routedMAC, mtu)
	if err != nil {
		return segment{}, err
	}
	s := segment{bridge: br.Attrs().Name, uplink: uplink.Attrs().Name}
	const noLinkLocal, loose = "1", "2"
	err = errors.Join(
		sysctl("ipv6/conf", s.bridge, "addr_gen_mode", noLinkLocal), sysctl("ipv6/conf", s.bridge, "accept_ra", "0"),
		// Held packets come back through the bridge, from any source.
		sysctl("ipv4/conf", s.bridge, "rp_filter", loose), sysctl("ipv4/conf", s.bridge, "accept_local", "1"),
		// The containers cannot reach each other directly, and one of them may be gone in a moment.
		setFilter(br, netlink.HANDLE_MIN_EGRESS, dropRedirects),
		keepUp(n.ID, br))
	if err != nil {
		return s, err
	}
	for _, gateway := range []netip.Prefix{routedGateway4, routedGateway6} {
		ipv6 := gateway.Addr().Is6()
		if len(n.Subnets) > 0 && !slices.ContainsFunc(n.Subnets, func(s cluster.Subnet) bool { return s.Prefix.Addr().Is6() == ipv6 }) {
			continue
		}
		if err := netlink.AddrReplace(br, &netlink.Addr{IPNet: ipNet(gateway), Scope: unix.RT_SCOPE_LINK, Flags: unix.IFA_F_NODAD}); err != nil {
			return s, fmt.Errorf("add %s to %s: %w", gateway, s.bridge, err)
		}
		if err := cmp.Or(enableForwarding(ipv6), enableProxy(s.uplink, ipv6)); err != nil {
			return s, err
		}
	}
	return s, nil
}

func enableProxy(uplink string, ipv6 bool) error {
	if !ipv6 {
		return sysctl("ipv4/neigh", uplink, "proxy_delay", "0")
	}
	// Without "all" the kernel forwards unicast solicitations, and does not answer them.
	return errors.Join(sysctl("ipv6/neigh", uplink, "proxy_delay", "0"), sysctl("ipv6/conf", uplink, "proxy_ndp", "1"), sysctl("ipv6/conf", "all", "proxy_ndp", "1"))
}

// keepUp gives a bridge a port that carries nothing. Without any it has no carrier, and takes up to a second to notice the first container.
func keepUp(id uint64, br netlink.Link) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = deviceName(portPrefix, id), br.Attrs().MTU, portMAC()
	peer := deviceName(peerPrefix, id)
	port, err := ensureLink(&netlink.Veth{LinkAttrs: attrs, PeerName: peer})
	if err != nil {
		return err
	}
	return cmp.Or(sysctl("ipv6/conf", peer, "disable_ipv6", "1"), enslave(port, br), setPort(port.Attrs().Index, portIsolation(true)),
		netlink.LinkSetUp(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: peer}}))
}

// routedUplink finds the named device, or that of the default route, or that of the node's address.
func routedUplink(name string, underlay netip.Addr) (netlink.Link, error) {
	l, err := findUplink(name, underlay)
	switch {
	case err != nil:
		return nil, fmt.Errorf("uplink %s: %w", cmp.Or(name, "(give --uplink)"), err)
	case len(l.Attrs().HardwareAddr) != 6:
		return nil, fmt.Errorf("uplink %s is not an Ethernet device; create the network with --uplink", l.Attrs().Name)
	}
	if master, err := netlink.LinkByIndex(l.Attrs().MasterIndex); err == nil && master.Type() != "vrf" {
		return nil, fmt.Errorf("uplink %s is a port of %s; create the network with --uplink %[2]s", l.Attrs().Name, master.Attrs().Name)
	}
	return l, nil
}

func findUplink(name string, underlay netip.Addr) (netlink.Link, error) {
	if name != "" {
		return netlink.LinkByName(name)
	}
	// A lookup, not a dump: a host that speaks BGP may have a million routes. Nothing is sent to these documentation addresses.
	for _, outside := range []string{"198.51.100.254", "2001:db8:ffff::1"} {
		if routes, err := netlink.RouteGet(net.ParseIP(outside)); err == nil && len(routes) > 0 && routes[0].Gw != nil {
			return netlink.LinkByIndex(routes[0].LinkIndex)
		}
	}
	return linkWith(underlay)
}

// routesMu orders the changes of host routes: an address may go from one container of this host to another.
var routesMu sync.Mutex

// hostRoute is what the kernel holds for one address of a routed container.
type hostRoute struct {
	neighbour, proxy netlink.Neigh
	route            netlink.Route
}

func hostRoutes(c Config) (all []hostRoute, err error) {
	mac, err := net.ParseMAC(c.MAC)
	if err != nil {
		return nil, err
	}
	br, err := netlink.LinkByName(c.Bridge)
	if err != nil {
		return nil, fmt.Errorf("bridge %s: %w", c.Bridge, err)
	}
	uplink, err := netlink.LinkByName(c.Uplink)
	if err != nil && !notFound(err) {
		return nil, fmt.Errorf("uplink %s: %w", c.Uplink, err)
	}
	for _, a := range c.Addresses {
		ip := cluster.AddrOf(a)
		r := hostRoute{
			// Permanent, so that packets reach the holder while the container cannot answer.
			neighbour: netlink.Neigh{LinkIndex: br.Attrs().Index, IP: ip.AsSlice(), HardwareAddr: mac, State: netlink.NUD_PERMANENT},
			proxy:     netlink.Neigh{IP: ip.AsSlice(), Flags: netlink.NTF_PROXY},
			// Of global scope, so that the host does not choose the gateway's address as its source.
			route: netlink.Route{LinkIndex: br.Attrs().Index, Dst: ipNet(netip.PrefixFrom(ip, ip.BitLen())), Protocol: RouteProtocol},
		}
		if uplink != nil {
			r.proxy.LinkIndex = uplink.Attrs().Index
		}
		all = append(all, r)
	}
	return all, nil
}

func (routedDriver) publish(c Config) error {
	routesMu.Lock()
	defer routesMu.Unlock()
	return addHostRoutes(c)
}

func addHostRoutes(c Config) error {
	all, err := hostRoutes(c.unreserved())
	for _, r := range all {
		if r.proxy.LinkIndex == 0 { // the kernel would answer on every device
			return fmt.Errorf("uplink %s is gone", c.Uplink)
		}
		if err := cmp.Or(netlink.NeighSet(&r.neighbour), netlink.RouteReplace(&r.route), netlink.NeighSet(&r.proxy)); err != nil {
			return fmt.Errorf("route to %s: %w", r.neighbour.IP, err)
		}
	}
	return err
}

func (routedDriver) withdraw(c Config) error {
	routesMu.Lock()
	defer routesMu.Unlock()
	all, err := hostRoutes(c)
	if notFound(err) || err == nil && len(all) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	var errs []error
	known, _ := netlink.NeighList(all[0].neighbour.LinkIndex, netlink.FAMILY_ALL) // an interrupted dump is as good
	for _, r := range all {
		if slices.ContainsFunc(known, func(n netlink.Neigh) bool {
			return n.IP.Equal(r.neighbour.IP) && n.State == netlink.NUD_PERMANENT && !slices.Equal(n.HardwareAddr, r.neighbour.HardwareAddr)
		}) {
			continue // another container's by now
		}
		for _, err := range []error{netlink.NeighDel(&r.proxy), netlink.RouteDel(&r.route), netlink.NeighDel(&r.neighbour)} {
			if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, fmt.Errorf("remove the route to %s: %w", r.neighbour.IP, err))
			}
		}
	}
	return errors.Join(errs...)
}

// stopProxying makes the host stop answering for a fenced container, and keeps the routes that lead to its holder. If the agent dies
// now and the container moves on, this host must not compete with the target for its addresses.
func stopProxying(c Config) error {
	if c.Uplink == "" {
		return nil
	}
	all, err := hostRoutes(c)
	for _, r := range all {
		if failure := netlink.NeighDel(&r.proxy); !errors.Is(failure, unix.ENOENT) {
			err = errors.Join(err, failure)
		}
	}
	return err
}

// Repair publishes open routed interfaces again whose proxy entries are missing: the kernel drops those when the uplink goes down or
// loses its carrier.
func (all Interfaces) Repair() error {
	return all.each(func(c Config) error {
		if c.Driver != cluster.DriverRouted {
			return nil
		}
		routesMu.Lock()
		defer routesMu.Unlock()
		proxies, err := redump(func() ([]netlink.Neigh, error) { return netlink.NeighProxyList(0, netlink.FAMILY_ALL) })
		missing := slices.ContainsFunc(c.unreserved().Addresses, func(a string) bool {
			ip := cluster.AddrOf(a)
			return !slices.ContainsFunc(proxies, func(p netlink.Neigh) bool { return addrOf(p.IP) == ip })
		})
		if err != nil || !missing || !portIsOpen(c.Host) {
			return err
		}
		return addHostRoutes(c)
	})
}

func portIsOpen(name string) bool {
	l, err := netlink.LinkByName(name)
	if err != nil || l.Attrs().MasterIndex == 0 {
		return false
	}
	info, err := netlink.LinkGetProtinfo(l)
	return err == nil && info.Learning // see portIsolation
}
