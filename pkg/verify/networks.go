package verify

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func networks(s *Snapshot, f found) {
	for _, def := range s.Networks {
		object := "network " + def.Name
		for _, node := range slices.Sorted(maps.Keys(def.Problems)) {
			if def.Name == cluster.DefaultNetwork {
				f(cluster.Finding{Code: "unfiltered", Object: "node " + node, Text: def.Problems[node], Passing: true, Do: "upgrade its agent, or see its log"})
				continue
			}
			f(cluster.Finding{Code: "network-missing", Object: object, Text: fmt.Sprintf("node %s does not have it: %s", node, def.Problems[node]),
				Do: fmt.Sprintf("correct that on the node, or leave it out: 'vzctl-cluster network set %s --nodes NODE,...'", def.Name)})
		}
		if n, ok := s.node(def.GatewayNode); def.GatewayNode != "" && (!ok || n.State == cluster.NodeOffline) {
			f(cluster.Finding{Code: "gateway-down", Object: object, Text: fmt.Sprintf("its gateway node %s is offline or was removed", def.GatewayNode),
				Do: fmt.Sprintf("bring it back, or choose another: 'vzctl-cluster network set %s --gateway-node NODE'", def.Name)})
		}
	}
}

// addressConflicts finds what was stored before such addresses were refused, and hosts that came later.
func addressConflicts(s *Snapshot, f found) {
	macs := map[string]string{} // and IP addresses, which no MAC address equals
	for _, m := range s.Masters {
		for _, a := range m.Addresses.List() {
			macs[a] = "master " + m.ID
		}
	}
	for _, n := range s.Nodes {
		for _, a := range n.Info.Net.Addresses.List() {
			macs[a] = "node " + n.Name
		}
	}
	for _, c := range s.Containers {
		for _, a := range c.Spec.Net.AllAddresses() {
			if host := s.Hosts[cluster.AddrOf(a)]; host != "" {
				f(cluster.Finding{Code: "address-conflict", Object: title(c), Text: fmt.Sprintf("its address %s is also that of %s", a, host),
					Do: fmt.Sprintf("give it another: 'vzctl-cluster set %s --ipdel %s --ipadd ADDR'", c.CTID, cluster.AddrOf(a))})
			}
		}
		for _, i := range c.Spec.Net.All() {
			if host := macs[i.MAC]; host != "" {
				f(cluster.Finding{Code: "address-conflict", Object: title(c), Text: fmt.Sprintf("the MAC address of its %s is also that of %s", i.Name, host),
					Do: "give the host another, or the container: --netif with mac=, or a clone for eth0"})
			}
		}
	}
}

// foreignPorts finds containers that were on a bridge before a network was created on it, or before such bridges were refused.
func foreignPorts(s *Snapshot, f found) {
	for _, c := range s.Containers {
		for _, def := range s.Networks {
			if def.OwnsBridge(c.Spec.Net.Bridge) {
				f(cluster.Finding{Code: "foreign-port", Object: title(c), Text: fmt.Sprintf("it is on %s, the bridge of network %s, without being in that network", c.Spec.Net.Bridge, def.Name),
					Do: fmt.Sprintf("'vzctl-cluster set %s --network %s', or give it another --bridge", c.CTID, def.Name)})
			}
		}
	}
}
