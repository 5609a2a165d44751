package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxLeases bounds what counts as leased on one interface.
const maxLeases = 8

// GuestName is the name of the container's end.
func (c Config) GuestName() string { return c.guest() }

// AllRoutes returns Routes, and the default route by Gateway.
func (c Config) AllRoutes() []Route {
	gateway, err := netip.ParseAddr(c.Gateway)
	if err != nil {
		return c.Routes
	}
	gateway = gateway.Unmap().WithZone("")
	anywhere, _ := gateway.Prefix(0)
	return append(slices.Clip(c.Routes), Route{anywhere, gateway})
}

// Inspect compares the network namespace of pid with the interfaces. Addresses count on any device, since a guest may move them to a bridge.
func (all Interfaces) Inspect(pid int) (g cluster.GuestNetwork, err error) {
	ns, h, err := enter(pid)
	if err != nil {
		return g, err
	}
	defer ns.Close()
	defer h.Close()
	addrs, err := h.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return g, err
	}
	routes := map[Route]bool{}
	for _, c := range all {
		for _, r := range c.AllRoutes() {
			routes[r] = false
		}
	}
	if len(routes) > 0 {
		_ = h.SetStrictCheck(true) // else learned path MTUs are listed too, and can hide routes
		err = h.RouteListFilteredIter(netlink.FAMILY_ALL, &netlink.Route{}, 0, func(r netlink.Route) bool {
			gateways := []net.IP{r.Gw}
			for _, hop := range r.MultiPath {
				gateways = append(gateways, hop.Gw)
			}
			for _, gateway := range gateways {
				via, _ := netip.AddrFromSlice(gateway)
				key := Route{prefixOf(r.Dst), via.Unmap()}
				if _, wanted := routes[key]; wanted {
					routes[key] = true
				}
			}
			return true
		})
	}
	if err != nil {
		return g, err
	}
	for _, c := range all {
		if len(c.Addresses) == 0 && !c.DHCP {
			continue
		}
		link, err := h.LinkByName(c.guest())
		switch {
		case notFound(err):
			g.Missing = append(g.Missing, "interface "+c.guest())
			continue
		case err != nil:
			return g, err
		case link.Attrs().Flags&net.FlagUp == 0:
			g.Missing = append(g.Missing, "link on "+c.guest()+" (it is down)")
		}
		for _, text := range c.Addresses {
			want, _ := netip.ParsePrefix(text)
			if !slices.ContainsFunc(addrs, func(a netlink.Addr) bool { return prefixOf(a.IPNet) == want && a.Flags&unix.IFA_F_DADFAILED == 0 }) {
				g.Missing = append(g.Missing, fmt.Sprintf("address %s on %s", text, c.guest()))
			}
		}
		for _, r := range c.AllRoutes() {
			if to := "route to " + r.To.String(); !routes[r] {
				if r.To.Bits() == 0 {
					to = "default route"
				}
				g.Missing = append(g.Missing, fmt.Sprintf("%s via %s", to, r.Via))
			}
		}
		for _, a := range c.leases(link, addrs) {
			g.Leases = append(g.Leases, cluster.GuestAddress{Interface: c.guest(), Address: a})
		}
	}
	return g, nil
}

// leases are the global addresses that the guest has put on an interface with DHCP.
func (c Config) leases(link netlink.Link, addrs []netlink.Addr) (leased []string) {
	for _, a := range addrs {
		p := prefixOf(a.IPNet)
		if c.DHCP && a.LinkIndex == link.Attrs().Index && p.Addr().IsGlobalUnicast() && a.Flags&unix.IFA_F_TENTATIVE == 0 &&
			!slices.Contains(c.Addresses, p.String()) && len(leased) < maxLeases {
			leased = append(leased, p.String())
		}
	}
	return leased
}

func prefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	ip, _ := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(ip.Unmap(), bits)
}

// WithLeases adds the addresses that the guest with process pid has leased, to announce them or answer for them. Those that cannot be
// read are left out: the network learns them from the guest's traffic.
func (all Interfaces) WithLeases(pid int) Interfaces {
	out := slices.Clone(all)
	for i, c := range all {
		if !c.DHCP || c.AntiSpoofing {
			continue
		}
		c.Gateway, c.Routes = "", nil
		g, _ := Interfaces{c}.Inspect(pid)
		for _, l := range g.Leases {
			out[i].Addresses = append(slices.Clip(out[i].Addresses), l.Address)
		}
	}
	return out
}

// Complete adds the addresses and routes that the network namespace of pid lacks.
func (all Interfaces) Complete(pid int) error {
	ns, h, err := enter(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	defer h.Close()
	var errs []error
	for _, c := range all {
		if len(c.Addresses) > 0 {
			errs = append(errs, configure(h, c))
		}
	}
	return errors.Join(errs...)
}
