package network

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// bridgedDriver puts containers on the LAN of a bridge that the operator has made, or on a VLAN of it.
type bridgedDriver struct{ switched }

func (bridgedDriver) setUp(n cluster.NodeNetwork, h hostFacts) (segment, error) {
	base := cmp.Or(n.Bridge, h.bridge)
	if n.Bridge == "" && n.Uplink == "" && h.bridge == cluster.NoBridge {
		return segment{}, errors.New("the node has no default bridge; create the network with --bridge, or with --vlan and --uplink")
	}
	if n.VLAN == 0 {
		return segment{bridge: base}, CheckBridge(base)
	}
	// The VLAN device sits on the uplink, not on the bridge: it takes its tagged frames before the bridge would flood them to other containers.
	uplink, err := vlanUplink(n.Uplink, base)
	if err != nil {
		return segment{}, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.MTU = deviceName(portPrefix, n.ID), uplink.Attrs().Index, cmp.Or(n.MTU, uplink.Attrs().MTU)
	if attrs.MTU > uplink.Attrs().MTU {
		return segment{}, fmt.Errorf("the MTU of %s is %d, less than %d", uplink.Attrs().Name, uplink.Attrs().MTU, attrs.MTU)
	}
	port, err := ensureLink(&netlink.Vlan{LinkAttrs: attrs, VlanId: n.VLAN})
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return segment{}, errors.New("the kernel has no VLAN support (module 8021q)")
	case errors.Is(err, unix.EEXIST):
		return segment{}, fmt.Errorf("%s has a device for VLAN %d already; put that into a bridge and use --bridge", uplink.Attrs().Name, n.VLAN)
	case err != nil:
		return segment{}, err
	}
	br, err := ensureBridge(n.ID, portMAC(), attrs.MTU)
	if err != nil {
		return segment{}, err
	}
	return segment{bridge: br.Attrs().Name}, cmp.Or(hideHost(br), enslave(port, br))
}

// vlanUplink finds the named device, or else the one port of a bridge that is not a container's.
func vlanUplink(name, bridge string) (netlink.Link, error) {
	l, err := netlink.LinkByName(cmp.Or(name, bridge))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmp.Or(name, bridge), err)
	}
	if name != "" {
		return l, nil
	}
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(ports(links, l), func(p netlink.Link) bool { return ours(p.Attrs().Name) })
	if len(found) != 1 {
		return nil, fmt.Errorf("bridge %s has %d uplinks; create the network with --uplink", bridge, len(found))
	}
	return found[0], nil
}
