package session

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// addZones adds the containers' names to those of a node's networks for which it answers.
func addZones(st *store.State, node string, orders []cluster.NodeNetwork) {
	zones := map[string]*cluster.Zone{}
	for i, n := range orders {
		if n.GatewayNode == node && n.ServesDNS() {
			orders[i].Zone = cluster.Zone{Names: map[string][]netip.Addr{}, Adjacent: map[string][]netip.Prefix{}}
			zones[n.Name] = &orders[i].Zone
		}
	}
	if len(zones) == 0 {
		return
	}
	served := map[string]cluster.NetworkDef{}
	for def := range st.Networks().Where((*cluster.NetworkDef).ServesDNS) {
		served[def.Name] = def
	}
	for range st.Containers().Where(func(c *cluster.Container) bool {
		all := c.Spec.Net.All()
		for _, f := range all {
			z := zones[f.Network]
			if z == nil || c.State == cluster.ContainerDestroying {
				continue
			}
			if name := dnsName(st, c); name != "" {
				for _, a := range cluster.StaticAddresses(f.Addresses) {
					z.Names[name] = append(z.Names[name], cluster.AddrOf(a))
				}
			}
			for _, other := range all {
				if def, ok := served[other.Network]; ok && other.Network != f.Network && z.Adjacent[def.Domain()] == nil {
					for _, s := range def.Subnets {
						z.Adjacent[def.Domain()] = append(z.Adjacent[def.Domain()], s.Prefix)
					}
				}
			}
		}
		return false // keeps none, so none is copied
	}) {
	}
}

// dnsName is the container's name, which is always a DNS label, or else its default host name unless another is named so.
func dnsName(st *store.State, c *cluster.Container) string {
	if c.Name != "" && c.Name != "localhost" { // RFC 6761
		return c.Name
	}
	if _, taken := st.FindContainer("ct" + c.CTID); taken {
		return ""
	}
	return "ct" + c.CTID
}

// renamed adds the gateways that may have other names in st than in old.
func renamed(old, st *store.State, nodes map[string]bool) map[string]bool {
	changed, gone := st.Containers().Since(old.Containers())
	for _, ctid := range gone {
		changed = append(changed, cluster.Container{CTID: ctid})
	}
	var networks []string
	for _, c := range changed {
		was, _ := old.Containers().Get(c.CTID)
		if c.Name != was.Name || c.State == cluster.ContainerDestroying || !reflect.DeepEqual(c.Spec.Net, was.Spec.Net) {
			networks = append(append(networks, c.Spec.Net.Needs()...), was.Spec.Net.Needs()...)
		}
		for _, name := range []string{c.Name, was.Name} { // see dnsName
			if ctid, ok := strings.CutPrefix(name, "ct"); ok && c.Name != was.Name {
				other, _ := st.Containers().Get(ctid)
				networks = append(networks, other.Spec.Net.Needs()...)
			}
		}
	}
	if networks != nil {
		for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.ServesDNS() && slices.Contains(networks, d.Name) }) {
			nodes[def.GatewayNode] = true
		}
	}
	return nodes
}
