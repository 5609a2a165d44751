package api

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// maxSurveyed bounds how many nodes are asked whether they can carry a NAT address.
const maxSurveyed = 16

// parseNATAddresses returns nil for none given, and an empty list for "none".
func parseNATAddresses(given []string) (all []netip.Addr, err error) {
	if slices.Equal(given, []string{"none"}) {
		return []netip.Addr{}, nil
	}
	for _, text := range given {
		ip, err := netip.ParseAddr(text)
		if err != nil {
			return nil, rpcerr.Invalid("nat-address", text, "not an IP address", "give one without a prefix length, or none alone")
		}
		all = append(all, ip)
	}
	return all, nil
}

// carrier returns a node that can carry those NAT addresses of def that are not in had: its gateway node if it names one. It refuses
// an address that answers on the LAN.
func (s *Server) carrier(ctx context.Context, st *store.State, def cluster.NetworkDef, had []netip.Addr) (string, error) {
	if err := cmp.Or(def.Validate(), networks.CheckNATAddresses(st, def, had)); err != nil {
		return "", err
	}
	if def.NATAddresses = slices.DeleteFunc(slices.Clone(def.NATAddresses), func(a netip.Addr) bool { return slices.Contains(had, a) }); len(def.NATAddresses) == 0 {
		return def.GatewayNode, nil
	}
	nodes, why := networks.Candidates(st, def), "no node is online, in service and of this release"
	if def.GatewayNode != "" {
		n, ok := st.Nodes().Get(def.GatewayNode)
		if !ok {
			return "", rpcerr.UnknownNode(def.GatewayNode)
		}
		if nodes = []cluster.Node{n}; n.State != cluster.NodeOnline || !n.Info.Net.Gateways.Fenced {
			nodes, why = nil, fmt.Sprintf("its gateway node %s is not online, or has an older agent; name another with --gateway-node", n.Name)
		}
	}
	for _, n := range nodes[:min(len(nodes), maxSurveyed)] {
		survey, err := s.peers.Conns.SurveyGateway(ctx, n, def, false)
		if err != nil {
			survey.Unfit = "it cannot be asked: " + rpcerr.Message(err)
		}
		if survey.Unfit != "" {
			why = fmt.Sprintf("node %s: %s", n.Name, record.ClipText(survey.Unfit))
			continue
		}
		for _, ip := range def.NATAddresses {
			if mac, ok := survey.Answered[ip.String()]; ok {
				return "", rpcerr.Refuse("nat-address %s: it is in use: %s answers node %s for it; choose another", ip, record.ClipText(mac), n.Name)
			}
		}
		return n.Name, nil
	}
	return "", rpcerr.Refuse("network %s cannot have the NAT address: %s", def.Name, why)
}

// checkSilent refuses to go on an admin's word that a gateway is down while it can be heard in its network. With node, only that one counts.
func (s *Server) checkSilent(ctx context.Context, st *store.State, def cluster.NetworkDef, node string) error {
	for _, silent := range networks.Unfenced(st, def) {
		asker, ok := prober(st, def.Name, "")
		if !ok || node != "" && node != silent {
			continue
		}
		p := cluster.AddressProbe{Network: def.Name}
		for _, subnet := range def.Subnets {
			p.Addresses = append(p.Addresses, subnet.Gateway)
		}
		if answered, _ := s.peers.Conns.ProbeAddresses(ctx, asker, p); len(answered) > 0 { // a probe that fails contradicts nobody
			return rpcerr.Refuse("network %s: its gateway %s still answers, and only its agent is gone; start that, or power the host off", def.Name, silent)
		}
	}
	return nil
}

// checkGatewayRemoval is what 'node remove --force' must know before it forgets anything.
func (s *Server) checkGatewayRemoval(ctx context.Context, st *store.State, node string) error {
	for def := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.HoldsGateway(node) }) {
		if err := cmp.Or(networks.CheckRemoval(st, node, true), s.checkSilent(ctx, st, def, node)); err != nil {
			return err
		}
	}
	return nil
}

// awaitGateway waits until a network's gateway works as its record says, and else says why it does not.
func (s *Server) awaitGateway(ctx context.Context, name string) (problem string) {
	problem = "the leader has changed"
	s.awaitNodes(ctx, func(t *Term, st *store.State) bool {
		def, _ := st.Networks().Get(name)
		n, _ := st.Nodes().Get(def.GatewayNode)
		problem = networks.GatewayProblem(st, def)
		if problem == "" && n.Info.Net.Gateways.Fenced && !t.Registry.Of(n.Name).HasRules(st, def) {
			problem = fmt.Sprintf("its gateway node %s has not confirmed the change", n.Name)
		}
		return problem == ""
	})
	return problem
}
