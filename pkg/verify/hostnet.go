package verify

import (
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// hostNetworks finds missing bridges and firewalls that drop containers' packets. Networks that are not set up have a finding of their own.
func hostNetworks(s *Snapshot, f found) {
	const mend = "correct that on the host, where 'vznode check' tests it"
	nodes := map[string]*Node{}
	for i, n := range s.Nodes {
		if n.State != cluster.NodeOnline {
			continue
		}
		nodes[n.Name] = &s.Nodes[i]
		host, object := n.Info.Net.Host, "node "+n.Name
		for _, why := range host.Problems() {
			do := mend + "; if the firewall filters containers on purpose, start the agent with --firewall off"
			if !slices.Contains(host.Bridges, host.DefaultBridge) && why == n.Info.CannotConnect(cluster.Network{}) {
				do = mend + "; if all containers are in created networks, start the agent with --bridge none"
			}
			f(cluster.Finding{Code: "network-unfit", Object: object, Text: why, Passing: true, Do: do})
		}
		if s.Format >= cluster.Format5 && n.Info.Features.Format < cluster.Format5 {
			host.Untested = "it is of an earlier release"
		}
		if host.Untested != "" {
			f(cluster.Finding{Code: "firewall-untested", Severity: cluster.Note, Object: object, Passing: true,
				Text: "its agent cannot tell whether the firewall lets containers' packets pass: " + host.Untested, Do: "try a container there before you rely on the node"})
		}
		if host.Gateway.IsValid() {
			f(cluster.Finding{Code: "fixed-gateway", Severity: cluster.Note, Object: object, Text: host.FixedGateway(),
				Do: "use a vxlan network, whose gateway moves; 'vzcluster-setup convert' does that for an installation of its own"})
		}
	}
	for c := range s.containers {
		n := nodes[c.Node]
		if n == nil || lostNetworks(s, c, n, f) || slices.ContainsFunc(c.Spec.Net.Needs(), func(name string) bool { return !n.Info.Net.Has(name) }) {
			continue
		}
		if why := n.Info.CannotConnect(c.Spec.Net); why != "" {
			f(cluster.Finding{Code: "cut-off", Object: title(*c), Text: "its node " + c.Node + " gives it no working network: " + why, Passing: true,
				Do: "correct that on the host, or migrate the container"})
		}
	}
}

// lostNetworks finds, and tells, whether c is in a network that restored masters have forgotten.
func lostNetworks(s *Snapshot, c *cluster.Container, n *Node, f found) (lost bool) {
	report := func(text, do string) { // without the code's action, since no migration helps
		lost = true
		f(cluster.Finding{Code: "cut-off", Object: title(*c), Passing: true, Text: text, Do: do,
			Diagnostic: cluster.Diagnostic{Code: "cut-off", Object: cluster.ContainerRef(c.CTID)}})
	}
	for _, name := range c.Spec.Net.Needs() {
		if name != cluster.DefaultNetwork && !slices.ContainsFunc(s.Networks, func(def cluster.NetworkStatus) bool { return def.Name == name }) {
			report("the masters do not have its network "+name,
				fmt.Sprintf("'vzctl-cluster network create %s' with its former flags, then 'restart %s' and its other containers", name, c.CTID))
		}
	}
	if !lost && slices.Contains(n.Info.Net.Stranded, c.CTID) {
		report("it is still attached to an earlier network of the same name, which the masters do not have", fmt.Sprintf("'vzctl-cluster restart %s'", c.CTID))
	}
	return lost
}
