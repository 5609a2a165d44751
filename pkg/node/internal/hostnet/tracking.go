package hostnet

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/conntrack"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostfw"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

func addressesOf(c network.Config) (all []netip.Addr) {
	for _, a := range c.Addresses {
		if p, err := netip.ParsePrefix(a); err == nil { // Attach refuses another
			all = append(all, p.Addr())
		}
	}
	return all
}

// ForgetConnections is [conntrack.Forget] for the container's addresses.
func ForgetConnections(all network.Interfaces) error {
	var addresses []netip.Prefix
	for _, c := range all {
		for _, ip := range addressesOf(c) {
			addresses = append(addresses, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return conntrack.Forget(addresses)
}

// tracked lists the addresses whose packets pass the host's IP firewall.
func tracked(all network.Interfaces) (addresses []netip.Addr) {
	for _, c := range all {
		if br, err := netlink.LinkByName(c.Bridge); err == nil { // else none pass
			d := hostfw.DeviceOf(br)
			addresses = append(addresses, slices.DeleteFunc(addressesOf(c), func(ip netip.Addr) bool {
				return c.Driver != cluster.DriverRouted && !(ip.Is4() && d.Filtered4 || ip.Is6() && d.Filtered6)
			})...)
		}
	}
	return addresses
}

// PickUpConnections is [conntrack.PickUp] for those of a container that has arrived, in the network namespace of pid.
func PickUpConnections(all network.Interfaces, pid int) error {
	if !conntrack.InUse() {
		return nil
	}
	own := tracked(all.WithLeases(pid))
	if len(own) == 0 {
		return nil
	}
	ns, err := netns.GetFromPid(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_INET_DIAG)
	if err != nil {
		return err
	}
	defer h.Close()
	open := []uint8{unix.BPF_TCP_ESTABLISHED, unix.BPF_TCP_SYN_RECV, unix.BPF_TCP_FIN_WAIT1, unix.BPF_TCP_FIN_WAIT2, unix.BPF_TCP_CLOSE_WAIT, unix.BPF_TCP_LAST_ACK, unix.BPF_TCP_CLOSING}
	var connections []conntrack.Tuple
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, err := h.SocketDiagTCP(family)
		if err != nil && family == unix.AF_INET { // a kernel may lack IPv6
			return err
		}
		for _, s := range sockets {
			from, _ := netip.AddrFromSlice(s.ID.Source) // else it is not among own
			to, _ := netip.AddrFromSlice(s.ID.Destination)
			from, to = from.Unmap(), to.Unmap()
			if slices.Contains(open, s.State) && slices.Contains(own, from) && !slices.Contains(own, to) && !to.IsLoopback() {
				connections = append(connections, conntrack.Tuple{Source: netip.AddrPortFrom(from, s.ID.SourcePort), Destination: netip.AddrPortFrom(to, s.ID.DestinationPort)})
			}
		}
	}
	return conntrack.PickUp(connections)
}
