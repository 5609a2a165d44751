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
	for _, c := range s.Containers {
		for _, a := range c.Spec.Net.AllAddresses() {
			if host := s.Hosts[cluster.AddrOf(a)]; host != "" {
				f(cluster.Finding{Code: "address-conflict", Object: title(c), Text: fmt.Sprintf("its address %s is also that of %s", a, host),
					Do: fmt.Sprintf("give it another: 'vzctl-cluster set %s --ipdel %s --ipadd ADDR'", c.CTID, cluster.AddrOf(a))})
			}
		}
	}
}
