package networks

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Status describes the default network and all others. The one that is named comes with its leases.
func Status(st *store.State, named string) []cluster.NetworkStatus {
	setting, _ := st.Settings().Get(cluster.SettingDefaultNetwork)
	all := []cluster.NetworkStatus{{NetworkDef: cluster.NetworkDef{Name: cluster.DefaultNetwork, Driver: cluster.DriverBridged, AllowSpoofing: !setting.AntiSpoofing}}}
	at := map[string]int{"": 0}
	for def := range st.Networks().All() {
		at[def.Name] = len(all)
		def.Forwards = record.LiveForwards(st, def)
		all = append(all, cluster.NetworkStatus{NetworkDef: def, GatewayProblem: GatewayProblem(st, def), DNSProblem: dnsProblem(st, def)})
	}
	for i := range all {
		all[i].Ready, all[i].Problems = []string{}, map[string]string{}
	}
	for n := range st.Nodes().All() {
		for _, p := range n.Info.Net.Bridge {
			if s := (cluster.Subnet{Prefix: p.Masked()}); !slices.Contains(all[0].Subnets, s) {
				all[0].Subnets = append(all[0].Subnets, s)
			}
		}
		for i := range all {
			switch s := &all[i]; {
			case !s.On(n.Name):
			case !n.State.Reporting():
				s.Problems[n.Name] = "the node is " + string(n.State)
			case i == 0 && setting.AntiSpoofing && tooOldToFilter(&n):
				s.Problems[n.Name] = "its agent is too old for anti-spoofing"
			case i == 0 && setting.AntiSpoofing && !n.Info.Net.AntiSpoofing && n.BootID != "":
				s.Problems[n.Name] = "it has not confirmed anti-spoofing for all its containers yet"
			case i == 0 || n.Info.Net.Has(s.Name):
				s.Ready = append(s.Ready, n.Name)
			case len(n.Info.Net.Networks) == 0:
				s.Problems[n.Name] = "its agent is too old"
			default:
				s.Problems[n.Name] = cmp.Or(n.Info.Net.Problems[s.Name], "it has not reported the network yet")
			}
		}
	}
	for c := range st.Containers().All() {
		counted := map[string]bool{}
		for _, f := range c.Spec.Net.All() {
			i, ok := at[f.Network]
			if !ok {
				continue
			}
			s := &all[i]
			if !counted[f.Network] {
				counted[f.Network] = true
				s.Containers++
			}
			if s.Name == named {
				s.Leases = append(s.Leases, cluster.AddressLease{CTID: c.CTID, Name: c.Name, Interface: f.Name, Addresses: f.Addresses})
			}
		}
	}
	return all
}

// Settled tells whether every online node has reacted to the present record of a network, or to its removal.
func Settled(st *store.State, name string) bool {
	def, exists := st.Networks().Get(name)
	setting, _ := st.Settings().Get(cluster.SettingDefaultNetwork)
	for range st.Nodes().Where(func(n *cluster.Node) bool {
		net := n.Info.Net
		if name == cluster.DefaultNetwork {
			return n.State == cluster.NodeOnline && net.AntiSpoofing != setting.AntiSpoofing
		}
		knows := net.Has(name) || net.Problems[name] != ""
		return n.State == cluster.NodeOnline && len(net.Networks) > 0 && knows != (exists && def.On(n.Name))
	}) {
		return false
	}
	return true
}
