package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"time"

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
	if !n.Gateway {
		return s, cmp.Or(resignGateway(n.ID, br), hideHost(br), enslave(port, br), setPeers(port, n.Peers, h.underlay))
	}
	return s, cmp.Or(enslave(port, br), setPeers(port, n.Peers, h.underlay), becomeGateway(n, br))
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

// becomeGateway gives the host the gateway's addresses.
func becomeGateway(n cluster.NodeNetwork, br netlink.Link) error {
	name := br.Attrs().Name
	had, err := gatewayAddresses(br)
	err = errors.Join(err, sysctl("ipv6/conf", name, "accept_ra", "0"), sysctl("ipv6/conf", name, "accept_dad", "0"), sysctl("ipv6/conf", name, "disable_ipv6", "0"),
		setFilter(br, netlink.HANDLE_MIN_INGRESS, nil))
	if err != nil {
		return err
	}
	gateway := Config{Bridge: name, Host: name, MAC: br.Attrs().HardwareAddr.String(), router: true}
	for _, s := range n.Subnets {
		p := netip.PrefixFrom(s.Gateway, s.Prefix.Bits())
		if err := cmp.Or(netlink.AddrReplace(br, &netlink.Addr{IPNet: ipNet(p), Flags: unix.IFA_F_NODAD}), enableForwarding(p.Addr().Is6())); err != nil {
			return fmt.Errorf("gateway %s: %w", p, err)
		}
		gateway.Addresses = append(gateway.Addresses, p.String())
	}
	if n.NAT {
		if err := nft(masquerade(n.ID, n.Subnets)); err != nil {
			return err
		}
	}
	if len(had) > 0 {
		return nil
	}
	return Announce(context.Background(), gateway) // the containers know a former gateway's MAC address
}

// resignGateway undoes becomeGateway.
func resignGateway(id uint64, br netlink.Link) error {
	had, err := gatewayAddresses(br)
	if len(had) == 0 {
		return err
	}
	err = nft(fmt.Sprintf("add table %s\ndelete table %[1]s\n", natTable(id)))
	if errors.Is(err, exec.ErrNotFound) { // so there is no table
		err = nil
	}
	for _, a := range had {
		err = errors.Join(err, netlink.AddrDel(br, &a))
	}
	return err
}

func gatewayAddresses(br netlink.Link) ([]netlink.Addr, error) {
	all, err := netlink.AddrList(br, netlink.FAMILY_ALL)
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		err = nil
	}
	return slices.DeleteFunc(all, func(a netlink.Addr) bool { return a.Scope != unix.RT_SCOPE_UNIVERSE }), err
}

func natTable(id uint64) string { return fmt.Sprint("inet vzcluster-net", id) }

// masquerade returns the nftables script for a network's NAT. It replaces the rules atomically, and tracked connections stay.
func masquerade(id uint64, subnets []cluster.Subnet) string {
	script := fmt.Sprintf("add table %s\nadd chain %[1]s postrouting { type nat hook postrouting priority 100; }\nflush chain %[1]s postrouting\n", natTable(id))
	for _, s := range subnets {
		family := "ip"
		if s.Prefix.Addr().Is6() {
			family = "ip6"
		}
		script += fmt.Sprintf("add rule %s postrouting %s saddr %s oifname != %q masquerade\n", natTable(id), family, s.Prefix, deviceName(bridgePrefix, id))
	}
	return script
}

func nft(script string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("NAT with nft: %w %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}
