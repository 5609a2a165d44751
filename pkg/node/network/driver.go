package network

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// driver connects a bridge to the rest of a network. Containers are bridge ports with every driver, so fencing and holding frames
// are the same for all.
type driver interface {
	// setUp makes or repairs the network's devices on this host. Idempotent.
	setUp(n cluster.NodeNetwork, h hostFacts) (segment, error)
	// publish makes this host deliver the traffic for a container's addresses to its port, and withdraw undoes that. Both are idempotent.
	publish(Config) error
	withdraw(Config) error
	// router is the MAC address that forwards frames for a container that has left; nil: the bridge does.
	router() net.HardwareAddr
}

func driverOf(name cluster.NetworkDriver) driver {
	switch name {
	case cluster.DriverRouted:
		return routedDriver{}
	case cluster.DriverVXLAN:
		return vxlanDriver{}
	}
	return bridgedDriver{}
}

// segment is a network as it is on this host.
type segment struct {
	bridge string
	uplink string // the device on which the host answers for its containers; empty: they answer themselves
}

// hostFacts is what drivers need to know of the host.
type hostFacts struct {
	bridge   string // the default one
	underlay netip.Addr
	mtu      int // of the device with that address
}

// switched is the part of a driver whose bridges learn where a container is from its frames.
type switched struct{}

func (switched) publish(Config) error     { return nil }
func (switched) withdraw(Config) error    { return nil }
func (switched) router() net.HardwareAddr { return nil }

// The devices of a network are named by one of these prefixes and its ID.
const (
	bridgePrefix = cluster.NetworkBridgePrefix
	portPrefix   = "vzu" // its VLAN or VXLAN device, or what keeps a routed network's bridge up
	peerPrefix   = "vzp" // the other end of the latter
)

func deviceName(prefix string, id uint64) string { return prefix + strconv.FormatUint(id, 10) }

func notFound(err error) bool { return errors.As(err, new(netlink.LinkNotFoundError)) }

// ensureLink returns the device with want's name, and creates it, down, if there is none.
func ensureLink(want netlink.Link) (netlink.Link, error) {
	name := want.Attrs().Name
	l, err := netlink.LinkByName(name)
	if notFound(err) {
		if err := netlink.LinkAdd(want); err != nil {
			return nil, fmt.Errorf("create the %s device %s: %w", want.Type(), name, err)
		}
		l, err = netlink.LinkByName(name)
	}
	if err == nil && l.Type() != want.Type() {
		return nil, fmt.Errorf("%s is a %s, not a %s; rename or delete it", name, l.Type(), want.Type())
	}
	return l, err
}

// ensureBridge returns a network's own bridge. Its address is fixed, because containers remember it.
func ensureBridge(id uint64, mac net.HardwareAddr, mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr, attrs.MTU = deviceName(bridgePrefix, id), mac, mtu
	return ensureLink(&netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: new(false)}) // no querier would tell it of a container that arrives
}

// enslave makes a device a port of a bridge, and sets both up.
func enslave(port, br netlink.Link) error {
	if port.Attrs().MasterIndex != br.Attrs().Index {
		if err := errors.Join(sysctl("ipv6/conf", port.Attrs().Name, "disable_ipv6", "1"), netlink.LinkSetMaster(port, br)); err != nil {
			return fmt.Errorf("add %s to %s: %w", port.Attrs().Name, br.Attrs().Name, err)
		}
	}
	for _, l := range []netlink.Link{br, port} {
		if l.Attrs().Flags&net.FlagUp != 0 {
			continue
		}
		if err := netlink.LinkSetUp(l); err != nil {
			return fmt.Errorf("set %s up: %w", l.Attrs().Name, err)
		}
	}
	return nil
}

// hideHost keeps the host's own IP stack off a bridge. Else it would answer ARP there for any of its addresses, and route.
func hideHost(br netlink.Link) error {
	return errors.Join(sysctl("ipv6/conf", br.Attrs().Name, "disable_ipv6", "1"), setFilter(br, netlink.HANDLE_MIN_INGRESS, dropAll))
}

// sysctl sets /proc/sys/net/DIR/DEVICE/NAME unless it has the value: some writes have side effects. A kernel without IPv6 is no error.
func sysctl(dir, device, name, value string) error {
	path := sysctlPath(dir, device, name)
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(dir, "ipv6") || err == nil && strings.TrimSpace(string(old)) == value {
		return nil
	}
	return os.WriteFile(path, []byte(value), 0)
}

func sysctlPath(dir, device, name string) string {
	return "/proc/sys/net/" + dir + "/" + device + "/" + name
}

// enableForwarding makes the host a router for a family.
func enableForwarding(ipv6 bool) error {
	if !ipv6 {
		return sysctl("ipv4/conf", "all", "forwarding", "1")
	}
	if on, _ := os.ReadFile(sysctlPath("ipv6/conf", "all", "forwarding")); string(on) == "1\n" {
		return nil
	}
	// A router ignores router advertisements unless accept_ra is 2, and the host would lose its default route.
	links, err := netlink.LinkList()
	if err != nil {
		return err
	}
	for _, l := range links {
		name := l.Attrs().Name
		if v, _ := os.ReadFile(sysctlPath("ipv6/conf", name, "accept_ra")); string(v) == "1\n" && !ours(name) {
			if err := sysctl("ipv6/conf", name, "accept_ra", "2"); err != nil {
				return err
			}
		}
	}
	return sysctl("ipv6/conf", "all", "forwarding", "1")
}

// ours tells whether this package has named a device.
func ours(name string) bool {
	for _, prefix := range []string{hostPrefix, holderPrefix, shaperPrefix, bridgePrefix, portPrefix, peerPrefix} {
		if rest, ok := strings.CutPrefix(name, prefix); ok && rest != "" && strings.Trim(rest, "0123456789.") == "" {
			return true
		}
	}
	return false
}

// ports lists the ports of a bridge.
func ports(links []netlink.Link, br netlink.Link) (all []netlink.Link) {
	for _, l := range links {
		if l.Attrs().MasterIndex == br.Attrs().Index {
			all = append(all, l)
		}
	}
	return all
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
