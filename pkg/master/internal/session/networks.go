package session

import (
	"encoding/json"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// networksOf encodes the networks that a node is to have; nil if there are none.
func networksOf(st *store.State, node string) ([]byte, error) {
	var all []cluster.NodeNetwork
	// A node that has left a network keeps it for as long as a handover needs its word.
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.On(node) || d.HoldsGateway(node) || d.HasWitness(node) }) {
		one := cluster.NodeNetwork{NetworkDef: def, Gateway: def.MayAnswer(node)}
		if def.GatewayNode == node {
			addGateway(st, &one)
		}
		one.Forwards = nil
		if def.Driver == cluster.DriverVXLAN {
			// Offline nodes too: their containers may well run.
			for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.Name != node && def.On(n.Name) && n.Info.Net.Underlay.IsValid() }) {
				one.Peers = append(one.Peers, n.Info.Net.Underlay)
			}
		}
		all = append(all, one)
	}
	if all == nil {
		return nil, nil
	}
	addZones(st, node, all)
	return json.Marshal(all)
}

// networksChanged tells whether [networksOf] may differ between two states.
func networksChanged(old, st *store.State) bool {
	if put, gone := st.Networks().Since(old.Networks()); len(put)+len(gone) > 0 {
		return true
	}
	if st.Networks().Len() == 0 {
		return false
	}
	nodes, gone := st.Nodes().Since(old.Nodes())
	for _, n := range nodes {
		if was, _ := old.Nodes().Get(n.Name); was.Info.Net.Underlay != n.Info.Net.Underlay {
			return true
		}
	}
	return len(gone) > 0
}
