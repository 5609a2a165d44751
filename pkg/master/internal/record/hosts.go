package record

import (
	"net/netip"

	"github.com/vzcluster/vzcluster/pkg/store"
)

// HostAddresses names the master or node that has each address which the records know.
func HostAddresses(st *store.State) map[netip.Addr]string {
	hosts := map[netip.Addr]string{}
	add := func(who string, endpoints ...string) {
		for _, e := range endpoints {
			if ap, err := netip.ParseAddrPort(e); err == nil {
				hosts[ap.Addr().Unmap()] = who
			}
		}
	}
	for m := range st.Masters().All() {
		add("master "+m.ID, m.APIAddr, m.RaftAddr)
	}
	for n := range st.Nodes().All() {
		who := "node " + n.Name
		add(who, n.Info.Address)
		if a := n.Info.Net.Underlay; a.IsValid() {
			hosts[a] = who
		}
		for _, p := range n.Info.Net.Bridge {
			hosts[p.Addr()] = who
		}
	}
	return hosts
}
