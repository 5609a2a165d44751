package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A NAT address is never an address of the host. The gateway answers for it on the LAN by proxy, and routes it to the network's bridge.
// So the host's services do not listen on it, the host sends nothing of its own from it, and it resets no connection that it does not know.

// natRouteProtocol marks the routes to NAT addresses.
const natRouteProtocol = RouteProtocol + 1

// lan is where a NAT address is on the link.
type lan struct {
	device netlink.Link
	own    netip.Addr // the host's address there
}

func globalAddresses() ([]netlink.Addr, error) {
	all, err := redump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	var global []netlink.Addr
	for _, a := range all {
		if a.Scope == unix.RT_SCOPE_UNIVERSE {
			global = append(global, a)
		}
	}
	return global, err
}

// lanOf finds the device that has an address in the subnet of a NAT address.
func lanOf(nat netip.Addr) (found lan, err error) {
	all, err := globalAddresses()
	if err != nil {
		return found, err
	}
	for _, a := range all {
		bits, _ := a.Mask.Size()
		subnet := netip.PrefixFrom(addrOf(a.IP), bits)
		switch {
		case subnet.Addr() == nat:
			return lan{}, fmt.Errorf("the NAT address %s is an address of the host", nat)
		case !subnet.Contains(nat) || found.device != nil:
		case nat == subnet.Masked().Addr() && bits < nat.BitLen()-1 || cluster.IsBroadcast(netip.PrefixFrom(nat, bits)):
			return lan{}, fmt.Errorf("the NAT address %s is not a host address of %s", nat, subnet.Masked())
		default:
			if l, err := netlink.LinkByIndex(a.LinkIndex); err == nil && len(l.Attrs().HardwareAddr) == 6 && !ours(l.Attrs().Name) {
				found = lan{l, subnet.Addr()}
			}
		}
	}
	if found.device == nil {
		return found, fmt.Errorf("no Ethernet device has an address in the subnet of the NAT address %s", nat)
	}
	return found, nil
}

func natRoute(br netlink.Link, nat netip.Addr) *netlink.Route {
	return &netlink.Route{LinkIndex: br.Attrs().Index, Dst: ipNet(netip.PrefixFrom(nat, nat.BitLen())), Protocol: natRouteProtocol}
}

// claim makes the host answer for a NAT address.
func (l lan) claim(br netlink.Link, nat netip.Addr) error {
	route := natRoute(br, nat)
	route.Src = l.own.AsSlice() // the host's own connections to forwarded ports must not come from the gateway's address, which may leave
	err := cmp.Or(enableProxy(l.device.Attrs().Name, nat.Is6()), netlink.RouteReplace(route))
	if err == nil {
		err = netlink.NeighSet(&netlink.Neigh{LinkIndex: l.device.Attrs().Index, IP: nat.AsSlice(), Flags: netlink.NTF_PROXY})
	}
	if err != nil {
		return fmt.Errorf("NAT address %s: %w", nat, err)
	}
	return nil
}

// claimed lists the NAT addresses that the host routes to a bridge.
func claimed(br netlink.Link) (all []netip.Addr, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	_ = h.SetStrictCheck(true) // the kernel filters then: a host that speaks BGP may have a million routes
	routes, err := redump(func() ([]netlink.Route, error) {
		return h.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{LinkIndex: br.Attrs().Index, Protocol: natRouteProtocol}, netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL)
	})
	for _, r := range routes {
		if r.Dst != nil {
			all = append(all, addrOf(r.Dst.IP))
		}
	}
	return all, err
}

// disclaim undoes claim.
func disclaim(br netlink.Link, nat netip.Addr) error {
	proxies, err := redump(func() ([]netlink.Neigh, error) { return netlink.NeighProxyList(0, netlink.FAMILY_ALL) })
	for _, p := range proxies {
		if addrOf(p.IP) == nat {
			err = errors.Join(err, netlink.NeighDel(&netlink.Neigh{LinkIndex: p.LinkIndex, IP: p.IP, Flags: netlink.NTF_PROXY}))
		}
	}
	if err == nil { // the route is how the address is found again
		err = netlink.RouteDel(natRoute(br, nat))
	}
	if err != nil {
		return fmt.Errorf("give up the NAT address %s: %w", nat, err)
	}
	return nil
}

// removeLANGates takes a network's gate from the host's devices, but for those in keep.
func removeLANGates(id uint64, keep map[int]bool) error {
	all, err := globalAddresses()
	for _, a := range all {
		if !keep[a.LinkIndex] {
			err = errors.Join(err, deleteFilter(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: a.LinkIndex}}, netlink.HANDLE_MIN_EGRESS, priorityFilter, lanGateHandle(id)))
		}
	}
	return err
}
