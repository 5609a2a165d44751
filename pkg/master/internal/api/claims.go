package api

import (
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// holders tells who has each address, or says so. Networks make no difference: whoever connects to an address names none.
type holders map[netip.Addr][]string

func holdersOf(st *store.State, seen session.Snapshot) holders {
	all := holders{}
	for ip, host := range record.HostAddresses(st) {
		all[ip] = []string{host}
	}
	for range st.Containers().Where(func(c *cluster.Container) bool {
		addresses := c.Spec.Net.AllAddresses()
		if u := seen.UsageOf(*c); u != nil && u.Network != nil {
			for _, l := range u.Network.Leases {
				addresses = append(slices.Clip(addresses), l.Address)
			}
		}
		for _, a := range addresses {
			all[cluster.AddrOf(a)] = append(all[cluster.AddrOf(a)], "container "+c.CTID)
		}
		return false // keeps none, so none is copied
	}) {
	}
	return all
}

// sift takes from a container's leases those that another has too. A lease is only what a guest has put on its interface.
func (h holders) sift(ctid string, g cluster.GuestNetwork) *cluster.GuestNetwork {
	claimed := g.Leases
	g.Leases = nil
	for _, l := range claimed {
		others := h[cluster.AddrOf(l.Address)]
		if i := slices.IndexFunc(others, func(who string) bool { return who != "container "+ctid }); i >= 0 {
			l.Holder = others[i]
			g.Disputed = append(g.Disputed, l)
		} else {
			g.Leases = append(g.Leases, l)
		}
	}
	return &g
}
