package record

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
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
	addSet := func(who string, set cluster.AddressSet) {
		for _, a := range set.List() {
			if ip, err := netip.ParseAddr(a); err == nil {
				hosts[ip] = who
			}
		}
	}
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.GatewayNode != "" }) {
		for _, s := range def.Subnets {
			hosts[s.Gateway] = "the gateway of network " + def.Name
		}
		for _, ip := range def.NATAddresses {
			hosts[ip] = "the NAT of network " + def.Name
		}
	}
	for m := range st.Masters().All() {
		add("master "+m.ID, m.APIAddr, m.RaftAddr)
		addSet("master "+m.ID, m.Addresses)
	}
	for n := range st.Nodes().All() {
		who := "node " + n.Name
		add(who, n.Info.Address)
		addSet(who, n.Info.Net.Addresses)
		if a := n.Info.Net.Underlay; a.IsValid() {
			hosts[a] = who
		}
		for _, p := range n.Info.Net.Bridge {
			hosts[p.Addr()] = who
		}
	}
	return hosts
}

// HostWithMAC names the master or node that has a MAC address, which is in its standard form; empty if none has.
func HostWithMAC(st *store.State, mac string) string {
	for m := range st.Masters().Where(func(m *cluster.Master) bool { return m.Addresses.Has(mac) }) {
		return "master " + m.ID
	}
	for n := range st.NodesWith(mac) {
		return "node " + n.Name
	}
	return ""
}

// Reserved returns what no guest may use.
func Reserved(st *store.State) (r cluster.Reserved) {
	var all []string
	for ip := range HostAddresses(st) {
		all = append(all, ip.String())
	}
	for m := range st.Masters().All() {
		all = append(all, m.Addresses.List()...)
	}
	for n := range st.Nodes().All() {
		all = append(all, n.Info.Net.Addresses.List()...)
	}
	for def := range st.Networks().All() {
		if def.VLAN != 0 {
			r.VLANs = append(r.VLANs, def.VLAN)
		}
		if def.VNI != 0 {
			r.VNIs = append(r.VNIs, def.VNI)
		}
	}
	setting, _ := st.Settings().Get(cluster.SettingDefaultNetwork)
	r.Addresses, r.AntiSpoofing = cluster.NewAddressSet(all...), setting.AntiSpoofing
	return r
}

// HostedOn reports whether a master shares its name or its address with one of the nodes.
func HostedOn(m cluster.Master, nodes []cluster.Node) bool {
	return slices.ContainsFunc(nodes, func(n cluster.Node) bool {
		at := hostOf(n.Info.Address)
		return m.ID == n.Name || at != "" && (at == hostOf(m.APIAddr) || at == hostOf(m.RaftAddr))
	})
}

func hostOf(addr string) string {
	h, _, _ := net.SplitHostPort(addr) // empty if malformed
	return h
}
