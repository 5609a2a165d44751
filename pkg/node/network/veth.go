package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/secgroup"
)

// Config is the attachment of one of a container's interfaces to a bridge.
type Config struct {
	Bridge    string   // must exist
	Host      string   // name of the host's end: [HostName]
	MAC       string   // of the container's end; empty: the kernel chooses
	Addresses []string // CIDR, of the container's end
	Gateway   string   // default route of its family; empty: none
	Unplugged bool     // Attach leaves the host's end out of the bridge; see Plug and Calm
	// Neighbours are what the container knows from the beginning. Those that can't be entered it has to ask for.
	Neighbours []Neighbour

	Guest        string                // name of the container's end; empty: eth0
	Driver       cluster.NetworkDriver // empty: the node's own bridge
	Uplink       string                // the device on which the host answers for the addresses; empty: the container does
	Routes       []Route               // beside Gateway
	AntiSpoofing bool
	Rate         uint64 // bits per second in each direction; 0: no limit
	DHCP         bool   `json:",omitempty"` // the guest gets further addresses itself

	router bool // the addresses are a gateway's, not a container's
}

// Route is a route inside a container.
type Route struct {
	To  netip.Prefix
	Via netip.Addr
}

const (
	guestName  = "eth0"
	hostPrefix = "vz"
)

func (c Config) guest() string { return cmp.Or(c.Guest, guestName) }

// HostName is the name of the host's end of a container's eth0. That of ethN has the suffix ".N".
func HostName(ctid string) string { return hostPrefix + ctid }

// Attach makes the device, with the container's end in the network namespace of pid, configured and up. A device of the same name is
// replaced: it belonged to a former life of the container.
//
// The container's end is made where it belongs, not moved there: a move makes the kernel wait for grace periods, some 20 ms during which a
// restored container would stand still.
func Attach(ctx context.Context, c Config, pid int) error { return Interfaces{c}.Attach(ctx, pid, nil) }

// AttachWith is [Attach] for a caller that sets the links up and adds addresses and routes itself, in setup.
func AttachWith(ctx context.Context, c Config, pid int, setup func() error) error {
	return Interfaces{c}.Attach(ctx, pid, setup)
}

// Attach is [AttachWith] for all interfaces, or [Attach] if setup is nil.
func (all Interfaces) Attach(ctx context.Context, pid int, setup func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ns, h, err := enter(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	defer h.Close()
	if setup == nil {
		setup = func() error { return cmp.Or(loopback(h), all.each(func(c Config) error { return configure(h, c) })) }
	}
	if err = all.each(func(c Config) error { return create(ctx, c, ns) }); err == nil {
		err = setup()
	}
	if err == nil {
		err = all.each(func(c Config) error {
			_ = introduce(h, c.guest(), c.Neighbours)
			if c.Unplugged {
				return hasten(ns, c.guest())
			}
			return driverOf(c.Driver).publish(c)
		})
	}
	if err != nil && len(all) > 0 {
		return errors.Join(fmt.Errorf("network of %s: %w", all[0].Host, err), all.Detach())
	}
	return err
}

// create makes the pair, with the host's end up, and in the bridge unless c says otherwise.
func create(ctx context.Context, c Config, ns netns.NsHandle) error {
	if err := Detach(c.Host); err != nil {
		return err
	}
	br, err := netlink.LinkByName(c.Bridge)
	if err != nil {
		return fmt.Errorf("bridge %s: %w", c.Bridge, err)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = c.Host, br.Attrs().MTU, portMAC()
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: c.guest(), PeerMTU: uint32(br.Attrs().MTU), PeerNamespace: netlink.NsFd(ns)}
	if c.MAC != "" {
		if veth.PeerHardwareAddr, err = net.ParseMAC(c.MAC); err != nil {
			return err
		}
	}
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("make %s: %w", c.Host, err)
	}
	// Outside a bridge this end would answer ARP for the host's addresses, and the host might then route for a container that is fenced.
	if err := cmp.Or(netlink.LinkSetARPOff(veth), protect(veth, c), secgroup.Protect(ctx, veth), limit(veth, c)); err != nil {
		return err
	}
	if !c.Unplugged {
		if err := join(c, veth, br); err != nil {
			return fmt.Errorf("add %s to %s: %w", c.Host, c.Bridge, err)
		}
	}
	if err := netlink.LinkSetUp(veth); err != nil {
		return fmt.Errorf("set %s up: %w", c.Host, err)
	}
	return nil
}

// join makes the host's end a port. Routed containers reach each other only through the host, and so through its firewall.
func join(c Config, host, br netlink.Link) error {
	if err := netlink.LinkSetMaster(host, br); err != nil || c.Driver != cluster.DriverRouted {
		return err
	}
	return setPort(host.Attrs().Index, map[int]uint8{unix.IFLA_BRPORT_ISOLATED: 1})
}

// Loopback sets lo up in the network namespace of pid: all that a container without a device has. [Attach] does it, too.
func Loopback(pid int) error {
	ns, h, err := enter(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	defer h.Close()
	return loopback(h)
}

// enter opens the network namespace of a process, and netlink in it.
func enter(pid int) (netns.NsHandle, *netlink.Handle, error) {
	ns, err := netns.GetFromPid(pid)
	if err != nil {
		return ns, nil, fmt.Errorf("network namespace of %d: %w", pid, err)
	}
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return ns, nil, errors.Join(fmt.Errorf("netlink in the namespace of %d: %w", pid, err), ns.Close())
	}
	return ns, h, nil
}

func loopback(h *netlink.Handle) error {
	lo, err := h.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := h.LinkSetUp(lo); err != nil {
		return fmt.Errorf("set lo up: %w", err)
	}
	return nil
}

// configure adds the addresses and routes that the container's end lacks.
func configure(h *netlink.Handle, c Config) error {
	addrs, routes, err := c.parse()
	if err != nil {
		return err
	}
	eth, err := h.LinkByName(c.guest())
	if err != nil {
		return err
	}
	for _, a := range addrs {
		// No duplicate detection: the cluster gives an address out once, and it must be usable at once after a migration.
		if a.IP.To4() == nil {
			a.Flags = unix.IFA_F_NODAD
		}
		if c.Driver == cluster.DriverRouted { // nothing but the gateway is on the link
			a.Flags |= unix.IFA_F_NOPREFIXROUTE
		}
		if err := h.AddrAdd(eth, a); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add %s: %w", a.IPNet, err)
		}
	}
	if err := h.LinkSetUp(eth); err != nil {
		return fmt.Errorf("set %s up: %w", c.guest(), err)
	}
	for _, r := range routes {
		r.LinkIndex = eth.Attrs().Index
		if err := h.RouteAdd(r); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("route by %s: %w", r.Gw, err)
		}
	}
	return nil
}

// Detach removes a device; it is no error if there is none.
func Detach(name string) error {
	l, err := netlink.LinkByName(name)
	if notFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find %s: %w", name, err)
	}
	if err := netlink.LinkDel(l); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}

func (c Config) parse() (addrs []*netlink.Addr, routes []*netlink.Route, err error) {
	for _, s := range c.Addresses {
		a, err := netlink.ParseAddr(s)
		if err != nil {
			return nil, nil, fmt.Errorf("address %q: %w", s, err)
		}
		addrs = append(addrs, a)
	}
	// On link: a gateway need not be in the address's network (a /32 is routed as well).
	const onLink = int(netlink.FLAG_ONLINK)
	for _, r := range c.Routes {
		routes = append(routes, &netlink.Route{Dst: ipNet(r.To), Gw: r.Via.AsSlice(), Flags: onLink})
	}
	if c.Gateway == "" {
		return addrs, routes, nil
	}
	gw := net.ParseIP(c.Gateway)
	if gw == nil {
		return nil, nil, fmt.Errorf("gateway %q is not an address", c.Gateway)
	}
	return addrs, append(routes, &netlink.Route{Gw: gw, Flags: onLink}), nil
}
