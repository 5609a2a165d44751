package networks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Unfit says why a node cannot be given a network's gateway now; empty if it can.
func Unfit(def cluster.NetworkDef, n cluster.Node) string {
	switch {
	case !def.On(n.Name):
		return "it is not one of the network's nodes"
	case n.State != cluster.NodeOnline:
		return "it is " + string(n.State)
	case n.Maintenance.State.OutOfService():
		return "it is in maintenance"
	case n.Info.Net.Gateways.Leaving != "":
		return "its agent is ending"
	case len(n.Info.Net.Networks) == 0 && def.GatewayNode != "" || len(def.NATAddresses) > 0 && !fenced(n):
		return "its agent is too old"
	case def.GatewayNode != "" && def.ServesDNS() && n.Info.CannotServeDNS(def.Name) != "":
		return cmp.Or(broken(def, n), "it would not answer for names: "+n.Info.CannotServeDNS(def.Name))
	}
	return broken(def, n)
}

// broken is what a node has reported against its being the gateway.
func broken(def cluster.NetworkDef, n cluster.Node) string {
	if def.GatewayNode != "" && hasNewRules(def) && !current(n) {
		return "its agent is too old for --allow-inbound no, or for ranges of ports"
	}
	net := n.Info.Net
	return cmp.Or(net.Problems[def.Name], net.Gateways.Unfit[def.Name], net.Host.Blocked[def.Name], net.Host.NoRouting[def.Name])
}

func fenced(n cluster.Node) bool { return n.Info.Net.Gateways.Fenced }

// Candidates lists the nodes that can be given a network's gateway, the best first.
func Candidates(st *store.State, def cluster.NetworkDef) []cluster.Node {
	load, doomed := map[string]int{}, map[string]bool{}
	for d := range st.Networks().All() {
		load[d.GatewayNode]++
	}
	for job := range st.Rollings().Where(func(r *cluster.Rolling) bool { return r.State.Open() }) {
		for _, name := range job.At(cluster.RollingPending) { // the gateway would have to move again
			doomed[name] = true
		}
	}
	rank := func(n cluster.Node) []int {
		return []int{count(!fenced(n)), count(n.Cordoned), count(def.GatewayNode == "" && n.Info.CannotServeDNS(def.Name) != ""), count(doomed[n.Name]), load[n.Name]}
	}
	all := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool { return Unfit(def, *n) == "" }))
	slices.SortFunc(all, func(a, b cluster.Node) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	return all
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// Successor returns the node that should take a network's gateway over; empty if none can.
func Successor(st *store.State, def cluster.NetworkDef, except ...string) string {
	for _, n := range Candidates(st, def) {
		if n.Name != def.GatewayNode && n.Info.Net.Has(def.Name) && !slices.Contains(except, n.Name) {
			return n.Name
		}
	}
	return ""
}

// NoSuccessor explains an empty [Successor].
func NoSuccessor(st *store.State, def cluster.NetworkDef, except ...string) string {
	var why []string
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.Name != def.GatewayNode && !slices.Contains(except, n.Name) }) {
		if len(why) < 3 {
			why = append(why, n.Name+": "+cmp.Or(Unfit(def, n), "it has not reported the network yet"))
		}
	}
	if len(why) == 0 {
		return "there is no other node"
	}
	return fmt.Sprintf("no other node can take it (%s)", strings.Join(why, "; "))
}

// witnessesOf chooses the witnesses of a network's gateway, and keeps those that will still do. If there are to be none, it says why:
// a gateway that could not be replaced anyway must not depend on anybody.
func witnessesOf(st *store.State, def cluster.NetworkDef) (witnesses []string, pinned string) {
	holder, _ := st.Nodes().Get(def.GatewayNode)
	switch meta, _ := st.Meta(); {
	case !fenced(holder):
		return nil, "its agent is too old to fence itself"
	case holder.Info.Net.Gateways.Leaving == cluster.LeavingAgent:
		return nil, "its agent was stopped"
	case meta.HA.Disarmed:
		return nil, "fail-over is disarmed"
	}
	var others []cluster.Node
	replaceable := false
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.Name != holder.Name && def.On(n.Name) }) {
		replaceable = replaceable || Unfit(withoutDNS(def), n) == ""
		if fenced(n) && inService(n) && n.Info.Net.Gateways.Leaving == "" {
			others = append(others, n)
		}
	}
	switch {
	case !replaceable:
		return nil, "no other node can take it"
	case len(others) == 0:
		return nil, "no other node has an agent that can be its witness"
	case len(others) == 1 && mastersNeed(st, others[0]):
		return nil, fmt.Sprintf("its only witness would be %s, which the masters need for their quorum", others[0].Name)
	}
	slices.SortStableFunc(others, func(a, b cluster.Node) int {
		return count(slices.Contains(def.Role.Witnesses, b.Name)) - count(slices.Contains(def.Role.Witnesses, a.Name))
	})
	for _, n := range others[:min(len(others), cluster.MaxWitnesses)] {
		witnesses = append(witnesses, n.Name)
	}
	slices.Sort(witnesses)
	return witnesses, ""
}

func inService(n cluster.Node) bool {
	return n.State == cluster.NodeOnline && !n.Maintenance.State.OutOfService()
}

// mastersNeed tells whether the masters would lose their quorum with a node's host. Hosts that are not in service count as lost.
func mastersNeed(st *store.State, n cluster.Node) bool {
	lost := slices.Collect(st.Nodes().Where(func(o *cluster.Node) bool { return o.Name == n.Name || !inService(*o) }))
	left, hosted := 0, false
	for m := range st.Masters().All() {
		left += count(!record.HostedOn(m, lost))
		hosted = hosted || record.HostedOn(m, []cluster.Node{n})
	}
	return hosted && left <= st.Masters().Len()/2
}
