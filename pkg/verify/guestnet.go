package verify

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// guestNetworks finds running containers that lack an address, a route, a name server or a lease.
func guestNetworks(s *Snapshot, f found) {
	for c := range s.containers {
		g := s.Guests[c.CTID]
		if g == nil || len(g.Missing) == 0 || c.State != cluster.ContainerRunning || c.Want != cluster.WantRunning {
			continue
		}
		do := fmt.Sprintf("'vzctl-cluster restart %s' sets its network up again; if that does not last, see 'Network managers' in docs/guests.md", c.CTID)
		if c.Spec.Net.UsesDHCP() {
			do += ". A lease needs a DHCP client in the guest, and a server in its network"
		}
		f(cluster.Finding{Code: "guest-network", Object: title(*c), Passing: true, Text: "the guest lacks: " + strings.Join(g.Missing, ", "), Do: do})
	}
}

// leaseConflicts finds leases for addresses that the cluster has given out in the same network, or that a host has.
func leaseConflicts(s *Snapshot, f found) {
	type place struct {
		network string
		ip      netip.Addr
	}
	given := map[place]string{}
	for c := range s.containers {
		for _, netif := range c.Spec.Net.All() {
			for _, a := range cluster.StaticAddresses(netif.Addresses) {
				given[place{netif.Network, cluster.AddrOf(a)}] = title(*c)
			}
		}
	}
	for c := range s.containers {
		for _, netif := range c.Spec.Net.All() {
			if !netif.DHCP() {
				continue
			}
			for _, a := range s.Guests[c.CTID].Addresses(cluster.Interface{Name: netif.Name, Addresses: []string{cluster.AddressDHCP}}) {
				ip := cluster.AddrOf(a)
				if owner := cmp.Or(given[place{netif.Network, ip}], s.Hosts[ip]); owner != "" && owner != title(*c) {
					f(cluster.Finding{Code: "address-conflict", Object: title(*c), Text: fmt.Sprintf("its DHCP server has given it %s, which %s has", ip, owner),
						Do: fmt.Sprintf("take that address out of the server's range, then 'vzctl-cluster restart %s'", c.CTID)})
				}
			}
		}
	}
}
