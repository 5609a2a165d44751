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
			if n, ok := s.node(node); ok && !n.State.Reporting() {
				continue // that is said of the node
			}
			if def.Name == cluster.DefaultNetwork {
				f(cluster.Finding{Code: "unfiltered", Object: "node " + node, Text: def.Problems[node], Passing: true, Do: "upgrade its agent, or see its log"})
				continue
			}
			f(cluster.Finding{Code: "network-missing", Object: object, Text: fmt.Sprintf("node %s does not have it: %s", node, def.Problems[node]),
				Do: fmt.Sprintf("correct that on the node, or leave it out: 'vzctl-cluster network set %s --nodes NODE,...'", def.Name)})
		}
		if def.GatewayNode != "" {
			gateway(s, def, f)
		}
	}
}

func gateway(s *Snapshot, def cluster.NetworkStatus, f found) {
	object := "network " + def.Name
	n, known := s.node(def.GatewayNode)
	replace := fmt.Sprintf("'vzctl-cluster network set %s --gateway-node NODE'", def.Name)
	switch {
	case !known || n.State == cluster.NodeOffline:
		text := fmt.Sprintf("its gateway node %s is offline or was removed", def.GatewayNode)
		if def.Role.Pinned != "" {
			text += ", and is not replaced automatically: " + def.Role.Pinned
		}
		f(cluster.Finding{Code: "gateway-down", Object: object, Text: text, Cause: s.outage(def.GatewayNode), Do: "bring it back, or choose another: " + replace})
	case def.GatewayProblem != "":
		f(cluster.Finding{Code: "gateway-down", Object: object, Text: def.GatewayProblem, Passing: true, Do: "if that lasts, correct it on the node, or choose another: " + replace})
	case len(s.Nodes) < 2:
	case def.Role.Epoch == 0:
		f(cluster.Finding{Code: "gateway-pinned", Severity: cluster.Note, Object: object, Do: "upgrade all masters",
			Text: fmt.Sprintf("its gateway %s is not replaced if it fails: a master is of an older release", n.Name)})
	case def.Role.Pinned != "":
		f(cluster.Finding{Code: "gateway-pinned", Severity: cluster.Note, Object: object, Do: "correct that; until then replace a dead one with " + replace,
			Text: fmt.Sprintf("its gateway %s is not replaced if it fails: %s", n.Name, def.Role.Pinned)})
	}
	services(s, def, f)
	for _, forward := range def.Forwards {
		i := slices.IndexFunc(s.Containers, func(c cluster.Container) bool { return c.CTID == forward.CTID })
		if i >= 0 && len(def.RoutesOf(forward, s.Containers[i])) == 0 {
			f(cluster.Finding{Code: "forward-unused", Object: object,
				Text: fmt.Sprintf("port %s leads nowhere: %s has no fitting address in the network", forward.Label(), title(s.Containers[i])),
				Do:   fmt.Sprintf("give it one, or 'vzctl-cluster network forward remove %s %s --protocol %s'", def.Name, forward.Ports(), forward.Protocol)})
		}
	}
}

// services checks what a gateway does beside routing.
func services(s *Snapshot, def cluster.NetworkStatus, f found) {
	object := "network " + def.Name
	if def.NAT && def.AllowInbound == nil {
		f(cluster.Finding{Code: "nat-open", Severity: cluster.Note, Object: object, Text: "whoever has a route to its gateway reaches all ports of its containers",
			Do: fmt.Sprintf("'vzctl-cluster network set %s --allow-inbound no' lets in only answers and forwarded ports; with yes it stays open", def.Name)})
	}
	if def.DNSProblem != "" {
		f(cluster.Finding{Code: "dns-down", Object: object, Text: def.DNSProblem, Passing: true,
			Do: fmt.Sprintf("correct that on the node, or choose another: 'vzctl-cluster network set %s --gateway-node NODE'", def.Name)})
	}
	for _, n := range s.Nodes {
		if why := n.Info.CannotServeDNS(def.Name); why != "" && def.ServesDNS() && n.Name != def.GatewayNode && slices.Contains(def.Ready, n.Name) {
			f(cluster.Finding{Code: "dns-down", Severity: cluster.Note, Object: object, Do: "correct that on the node",
				Text: fmt.Sprintf("node %s would not answer for names as its gateway: %s", n.Name, why)})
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
	for c := range s.containers {
		for _, a := range c.Spec.Net.AllAddresses() {
			if host := s.Hosts[cluster.AddrOf(a)]; host != "" {
				f(cluster.Finding{Code: "address-conflict", Object: title(*c), Text: fmt.Sprintf("its address %s is also that of %s", a, host),
					Do: fmt.Sprintf("give it another: 'vzctl-cluster set %s --ipdel %s --ipadd ADDR'", c.CTID, cluster.AddrOf(a))})
			}
		}
		for _, i := range c.Spec.Net.All() {
			if host := macs[i.MAC]; host != "" {
				f(cluster.Finding{Code: "address-conflict", Object: title(*c), Text: fmt.Sprintf("the MAC address of its %s is also that of %s", i.Name, host),
					Do: "give the host another, or the container: --netif with mac=, or a clone for eth0"})
			}
		}
	}
}

// foreignPorts finds containers that were on a bridge before a network was created on it, or before such bridges were refused.
func foreignPorts(s *Snapshot, f found) {
	for c := range s.containers {
		for _, def := range s.Networks {
			if def.OwnsBridge(c.Spec.Net.Bridge) {
				f(cluster.Finding{Code: "foreign-port", Object: title(*c), Text: fmt.Sprintf("it is on %s, the bridge of network %s, without being in that network", c.Spec.Net.Bridge, def.Name),
					Do: fmt.Sprintf("'vzctl-cluster set %s --network %s', or give it another --bridge", c.CTID, def.Name)})
			}
		}
	}
}
