package session

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// maxGatewayReports bounds what an agent says of its gateways, in bytes.
const maxGatewayReports = cluster.MaxNetworks * 4096

func decodeGateways(raw []byte) (map[uint64]cluster.GatewayReport, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var list []cluster.GatewayReport
	if len(raw) > maxGatewayReports || json.Unmarshal(raw, &list) != nil {
		return nil, fmt.Errorf("gateways_json: not a list of reports of at most %d bytes", maxGatewayReports)
	}
	all := map[uint64]cluster.GatewayReport{}
	for _, r := range list {
		if a := r.Ahead; a != nil && (cluster.ValidateNodeName(a.Node) != nil || a.Role.Since > a.Role.Epoch || a.Role.Epoch > 1<<53) {
			r.Ahead = nil
		}
		all[r.ID] = r
	}
	return all, nil
}

// addGateway adds to an order what only the gateway needs.
func addGateway(st *store.State, n *cluster.NodeNetwork) {
	n.Routes = record.Routes(st, n.NetworkDef)
	for _, name := range append(slices.Clip(n.Role.Witnesses), n.Role.From) {
		if peer, ok := st.Nodes().Get(name); ok {
			if n.Contacts == nil {
				n.Contacts = map[string]string{}
			}
			n.Contacts[name] = peer.Info.Address
		}
	}
}

// rerouted adds the gateways whose forwards lead elsewhere in st than in old.
func rerouted(old, st *store.State, nodes map[string]bool) map[string]bool {
	if !differs(old.Containers(), st.Containers()) {
		return nodes
	}
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return len(d.Forwards) > 0 }) {
		if slices.ContainsFunc(def.Forwards, func(f cluster.Forward) bool { return old.Containers().Rev(f.CTID) != st.Containers().Rev(f.CTID) }) {
			nodes[def.GatewayNode] = true
		}
	}
	return nodes
}

// HasRules tells whether a network's gateway has confirmed that it translates addresses as the records say.
func (s Snapshot) HasRules(st *store.State, def cluster.NetworkDef) bool {
	r := s.Nodes[def.GatewayNode]
	return r != nil && r.Gateways[def.ID].Serving && r.Gateways[def.ID].Rules == cluster.NodeNetwork{NetworkDef: def, Routes: record.Routes(st, def)}.Rules()
}
