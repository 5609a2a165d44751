package network

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/conntrack"
)

func (c Config) addresses() (all []netip.Addr) {
	for _, a := range c.Addresses {
		if p, err := netip.ParsePrefix(a); err == nil { // Attach refuses another
			all = append(all, p.Addr())
		}
	}
	return all
}

// ForgetConnections is [conntrack.Forget] for the container's addresses.
func (all Interfaces) ForgetConnections() error {
	var addresses []netip.Prefix
	for _, c := range all {
		for _, ip := range c.addresses() {
			addresses = append(addresses, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return conntrack.Forget(addresses)
}

// tracked lists the addresses whose packets pass the host's IP firewall.
func (all Interfaces) tracked() (addresses []netip.Addr) {
	for _, c := range all {
		if br, err := netlink.LinkByName(c.Bridge); err == nil { // else none pass
			d := deviceOf(br)
			addresses = append(addresses, slices.DeleteFunc(c.addresses(), func(ip netip.Addr) bool {
				return c.Driver != cluster.DriverRouted && !(ip.Is4() && d.Filtered4 || ip.Is6() && d.Filtered6)
			})...)
		}
	}
	return addresses
}

// PickUpConnections is [conntrack.PickUp] for those of a container that has arrived, in the network namespace of pid.
func (all Interfaces) PickUpConnections(pid int) error {
	if !conntrack.InUse() {
		return nil
	}
	own := all.WithLeases(pid).tracked()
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
			from, to := addrOf(s.ID.Source), addrOf(s.ID.Destination)
			if slices.Contains(open, s.State) && slices.Contains(own, from) && !slices.Contains(own, to) && !to.IsLoopback() {
				connections = append(connections, conntrack.Tuple{Source: netip.AddrPortFrom(from, s.ID.SourcePort), Destination: netip.AddrPortFrom(to, s.ID.DestinationPort)})
			}
		}
	}
	return conntrack.PickUp(connections)
}
