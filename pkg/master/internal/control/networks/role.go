package networks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// managed tells whether the records can hold a [cluster.GatewayRole]. Before that, a gateway is simply the node that its network names.
func managed(st *store.State) bool { return st.FormatInForce() >= cluster.Format5 }

// newEpoch gives the gateway to a node, which may be the present one, with the witnesses that it should have.
func newEpoch(st *store.State, def *cluster.NetworkDef, to string) {
	if !managed(st) {
		def.GatewayNode = to
		return
	}
	r := &def.Role
	tenure := cluster.GatewayTenure{Node: def.GatewayNode, Witnesses: r.Witnesses}
	if def.MayAnswer(def.GatewayNode) && !slices.ContainsFunc(r.Former, func(t cluster.GatewayTenure) bool { return slices.Equal(t.Witnesses, r.Witnesses) }) {
		r.Former = append(r.Former, tenure)
	}
	if r.Epoch++; r.Since == 0 {
		r.Since = r.Epoch
	}
	if to != def.GatewayNode {
		if from, _ := st.Nodes().Get(def.GatewayNode); r.Serving && len(def.NATAddresses) > 0 && fenced(from) {
			r.From = from.Name
		}
		def.GatewayNode, r.Since, r.Serving, r.Lost = to, r.Epoch, false, ""
	}
	r.Witnesses, r.Pinned = witnessesOf(st, *def)
}

// MoveGateway begins the handover of a network's gateway. See [HandedOver] for its end.
func MoveGateway(tx *store.Tx, name, to string) error {
	def, err := get(tx, name)
	if err == nil {
		err = moveGateway(tx, &def, to, false)
	}
	if err == nil {
		tx.Networks().Put(def)
	}
	return err
}

// moveGateway refuses a handover that could not end. force is an admin's word that the nodes which are offline are down.
func moveGateway(tx *store.Tx, def *cluster.NetworkDef, to string, force bool) error {
	st := tx.State()
	n, ok := tx.Nodes().Get(to)
	if !ok {
		return rpcerr.UnknownNode(to)
	}
	if to != def.GatewayNode {
		needs := *def
		if force {
			needs = withoutDNS(needs)
		}
		if why := Unfit(needs, n); why != "" {
			return rpcerr.Refuse("network %s: node %s cannot be its gateway: %s", def.Name, to, why)
		}
		newEpoch(st, def, to)
	}
	for i := range def.Role.Former {
		t := &def.Role.Former[i]
		from, known := st.Nodes().Get(t.Node)
		switch {
		case t.Node == to || !known || from.State == cluster.NodeOnline || t.Forced:
		case force || !fenced(from): // an older agent is replaced on the admin's word alone, as it always was
			t.Forced = true
		case !fenceable(st, *t):
			return rpcerr.Refuse("network %s: its gateway %s is %s and cannot be fenced; bring it back, or make sure that the host is off and add --force",
				def.Name, t.Node, from.State)
		}
	}
	return nil
}

// fenceable tells whether a tenure can be ended without its node: enough of its witnesses are there to agree.
func fenceable(st *store.State, t cluster.GatewayTenure) bool {
	there := 0
	for _, name := range t.Witnesses {
		n, known := st.Nodes().Get(name)
		there += count(!known || n.State == cluster.NodeOnline)
	}
	return there >= cluster.WitnessesToReplace(len(t.Witnesses))
}

// Unfenced lists the nodes that are silent, and may still be answering as a network's gateway for all that the cluster can prove.
func Unfenced(st *store.State, def cluster.NetworkDef) (nodes []string) {
	all := def.Role.Former
	if def.MayAnswer(def.GatewayNode) {
		all = append(slices.Clip(all), cluster.GatewayTenure{Node: def.GatewayNode, Witnesses: def.Role.Witnesses})
	}
	for _, t := range all {
		if n, known := st.Nodes().Get(t.Node); known && n.State != cluster.NodeOnline && !t.Forced && !fenceable(st, t) && !slices.Contains(nodes, t.Node) {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}

// HandedOver tells whether the network's gateway node has taken over.
func HandedOver(def cluster.NetworkDef) bool {
	return def.Role.Epoch == 0 || def.Role.Serving && def.MayAnswer(def.GatewayNode)
}

// GatewayProblem says, from the records, why a network's gateway does not work; empty if it does or there is none.
func GatewayProblem(st *store.State, def cluster.NetworkDef) string {
	n, known := st.Nodes().Get(def.GatewayNode)
	switch {
	case def.GatewayNode == "":
		return ""
	case !known || n.State == cluster.NodeOffline:
		return fmt.Sprintf("its gateway node %s is offline or was removed", def.GatewayNode)
	case !def.MayAnswer(n.Name):
		i := slices.IndexFunc(def.Role.Former, func(t cluster.GatewayTenure) bool { return t.Node != n.Name })
		return fmt.Sprintf("its gateway node %s waits until %s has certainly stopped answering", n.Name, def.Role.Former[i].Node)
	case broken(def, n) != "" || !HandedOver(def):
		return fmt.Sprintf("its gateway node %s does not serve it: %s", n.Name, cmp.Or(broken(def, n), "it has not taken over yet"))
	}
	return ""
}

// CheckRemoval refuses to take a node out that a network needs as its gateway. With force, [Gateways.Reconcile] places the role anew.
func CheckRemoval(st *store.State, node string, force bool) error {
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.HoldsGateway(node) }) {
		switch {
		case !force:
			return rpcerr.Refuse("node %s is the gateway of network %s: hand that over with 'evacuate %[1]s' or 'network set %[2]s --gateway-node NODE'. "+
				"If the host is permanently lost, --force moves the gateway to another node", node, def.Name)
		case !managed(st):
			return rpcerr.Refuse("node %s is the gateway of network %s: choose another first, with %s",
				node, def.Name, cluster.NetworkRef(def.Name).Do("network set --gateway-node NODE"))
		}
	}
	return nil
}
