package networks

import (
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// A gateway's services are what it does beside routing: it answers for names, and keeps new connections out.

func current(n cluster.Node) bool { return n.Info.Features.Format >= cluster.Format6 }

// hasNewRules tells whether an agent that is not [current] would leave out some of the gateway's rules.
func hasNewRules(def cluster.NetworkDef) bool {
	return def.BlocksInbound() || slices.ContainsFunc(def.Forwards, func(f cluster.Forward) bool { return f.LastPort != 0 })
}

// withoutDNS is for a gateway that cannot stay: one without names is better than none.
func withoutDNS(def cluster.NetworkDef) cluster.NetworkDef {
	def.DNS = nil
	return def
}

// requireCurrent refuses a feature that a master or the network's gateway would ignore.
func requireCurrent(st *store.State, def cluster.NetworkDef, feature string) error {
	if err := record.RequireFormat(st, cluster.Format6, feature); err != nil {
		return err
	}
	if n, known := st.Nodes().Get(def.GatewayNode); known && !current(n) {
		return rpcerr.Refuse("network %s: the agent of its gateway node %s is too old for %s; upgrade it first", def.Name, n.Name, feature)
	}
	return nil
}

// chooseServices gives a new network those that were not asked about, as far as its gateway can provide them.
func chooseServices(st *store.State, def *cluster.NetworkDef) {
	if requireCurrent(st, *def, "") != nil {
		return
	}
	if n, _ := st.Nodes().Get(def.GatewayNode); def.DNS == nil && n.Info.CannotServeDNS(def.Name) == "" {
		def.DNS = new(true)
	}
	if def.NAT && def.AllowInbound == nil {
		def.AllowInbound = new(false)
	}
}

// checkServices refuses a change of them that would not come into force, or would leave containers without a name server.
func checkServices(st *store.State, was, def cluster.NetworkDef) error {
	if def.DNS != nil || def.AllowInbound != nil {
		if err := record.RequireFormat(st, cluster.Format6, "--dns and --allow-inbound"); err != nil {
			return err
		}
	}
	if def.BlocksInbound() && !was.BlocksInbound() {
		if err := requireCurrent(st, def, "--allow-inbound no"); err != nil {
			return err
		}
	}
	if problem := dnsProblem(st, def); problem != "" && !was.ServesDNS() {
		return rpcerr.Refuse("network %s cannot have --dns: %s", def.Name, problem)
	}
	if !was.ServesDNS() || def.ServesDNS() || dnsProblem(st, was) != "" { // a server that is silent is no loss
		return nil
	}
	find := func(name string) cluster.NetworkDef {
		if name == was.Name {
			return was
		}
		return cluster.NetworkDef{}
	}
	isGateway := func(server string) bool {
		return slices.ContainsFunc(was.Subnets, func(s cluster.Subnet) bool { return s.Gateway == cluster.AddrOf(server) })
	}
	var users []string
	for c := range st.Containers().Where(uses(def.Name)) {
		asks := c.Spec.Net.Resolvers(find) != nil || slices.ContainsFunc(c.Spec.Net.Nameserver, isGateway)
		if asks && (c.State == cluster.ContainerRunning || c.Want == cluster.WantRunning || c.Suspended.ID != 0) {
			users = append(users, record.Label(c))
		}
	}
	if users != nil {
		return rpcerr.Refuse("network %s: its gateway may be the name server of running or suspended containers: %s; stop them, or give them another --nameserver first", def.Name, record.Some(users, ", "))
	}
	return nil
}

// dnsProblem says why a network's gateway does not answer for names although it should.
func dnsProblem(st *store.State, def cluster.NetworkDef) string {
	n, known := st.Nodes().Get(def.GatewayNode)
	if why := n.Info.CannotServeDNS(def.Name); known && def.ServesDNS() && why != "" {
		return fmt.Sprintf("its gateway node %s does not answer for names: %s", n.Name, record.ClipText(why))
	}
	return ""
}
