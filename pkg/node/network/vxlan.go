package network

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const vxlanPort = 4789 // RFC 7348

// vxlanDriver joins the nodes' bridges by unicast VXLAN. Broadcasts are copied to each peer, so the routers between them need no multicast.
type vxlanDriver struct{ switched }

func (vxlanDriver) setUp(n cluster.NodeNetwork, h hostFacts) (segment, error) {
	if h.mtu == 0 {
		return segment{}, errors.New("the node's advertised address is on none of its devices")
	}
	if need := n.MTU + cluster.VXLANOverhead(h.underlay); h.mtu < need {
		return segment{}, fmt.Errorf("the device with %s has an MTU of %d, and the network needs %d", h.underlay, h.mtu, need)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = deviceName(portPrefix, n.ID), n.MTU
	if l, _ := netlink.LinkByName(attrs.Name); l != nil {
		if old, ok := l.(*netlink.Vxlan); ok && (addrOf(old.SrcAddr) != h.underlay || old.VxlanId != n.VNI) {
			if err := Detach(attrs.Name); err != nil {
				return segment{}, err
			}
		}
	}
	port, err := ensureLink(&netlink.Vxlan{LinkAttrs: attrs, VxlanId: n.VNI, SrcAddr: h.underlay.AsSlice(), Port: vxlanPort, Learning: true, UDPCSum: true})
	if errors.Is(err, unix.EEXIST) {
		return segment{}, fmt.Errorf("another device has the VNI %d; create the network with another --vni", n.VNI)
	} else if err != nil {
		return segment{}, err
	}
	br, err := ensureBridge(n.ID, portMAC(), n.MTU)
	if err != nil {
		return segment{}, err
	}
	s := segment{bridge: br.Attrs().Name}
	had, err := gatewayAddresses(br)
	if err == nil && len(had) == 0 { // else the bridge is in the hands of [Gateways]
		err = hideHost(br)
	}
	return s, cmp.Or(err, enslave(port, br), setPeers(port, n.Peers, h.underlay))
}

// setPeers makes a VXLAN device flood to exactly these addresses.
func setPeers(port netlink.Link, peers []netip.Addr, self netip.Addr) error {
	entries, err := netlink.NeighList(port.Attrs().Index, unix.AF_BRIDGE)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return err
	}
	anyMAC := make(net.HardwareAddr, 6)
	entry := func(peer netip.Addr) *netlink.Neigh {
		return &netlink.Neigh{LinkIndex: port.Attrs().Index, Family: unix.AF_BRIDGE, Flags: netlink.NTF_SELF, State: netlink.NUD_PERMANENT | netlink.NUD_NOARP,
			HardwareAddr: anyMAC, IP: peer.AsSlice()}
	}
	var errs []error
	have := map[netip.Addr]bool{self: true}
	for _, e := range entries {
		if peer := addrOf(e.IP); slices.Equal(e.HardwareAddr, anyMAC) && peer.IsValid() {
			if have[peer] = true; !slices.Contains(peers, peer) {
				errs = append(errs, netlink.NeighDel(entry(peer)))
			}
		}
	}
	for _, peer := range peers {
		if peer.Is4() != self.Is4() {
			errs = append(errs, fmt.Errorf("the node at %s uses another IP version", peer))
		} else if !have[peer] {
			errs = append(errs, netlink.NeighAppend(entry(peer)))
		}
	}
	return errors.Join(errs...)
}
