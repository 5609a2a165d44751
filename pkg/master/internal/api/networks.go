package api

import (
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// handoverPatience is how long a call waits for a gateway.
const handoverPatience = 30 * time.Second

// CreateNetwork implements the Cluster service. It answers when the nodes have set the network up, or have said why not.
func (s *Server) CreateNetwork(ctx context.Context, r *vzpb.CreateNetworkRequest) (*vzpb.NetworkResponse, error) {
	var def cluster.NetworkDef
	if len(r.Json) > 64<<10 {
		return nil, rpcerr.Invalid("network", r.Name, "larger than 64 KiB", "send less")
	}
	if err := decodeStrictly(r.Json, &def); err != nil {
		return nil, rpcerr.Invalid("network", r.Name, "not a network: "+err.Error(), "send cluster.NetworkDef as JSON")
	}
	def.Name = r.Name
	// A refusal is returned inside the transaction: the request may be the replay of one that has succeeded.
	var refusal error
	if _, exists := s.store.View().Networks().Get(def.Name); len(def.NATAddresses) > 0 && !exists {
		def.GatewayNode, refusal = s.carrier(ctx, s.store.View(), def, nil)
	}
	_, _, _, err := s.reserve(ctx, "CreateNetwork", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		if refusal != nil {
			return "", refusal
		}
		return def.Name, networks.Create(tx.Tx, def, now)
	})
	if err != nil {
		return nil, err
	}
	s.awaitGateway(ctx, def.Name) // the answer has the problem
	return s.networkNow(ctx, def.Name)
}

// SetNetwork implements the Cluster service.
func (s *Server) SetNetwork(ctx context.Context, r *vzpb.SetNetworkRequest) (*vzpb.NetworkResponse, error) {
	switch {
	case r.AntiSpoofing == "":
	case r.AntiSpoofing != "yes" && r.AntiSpoofing != "no":
		return nil, rpcerr.Invalid("anti-spoofing", r.AntiSpoofing, "neither yes nor no", "give one of them")
	case r.Name != cluster.DefaultNetwork || r.GatewayNode != "" || len(r.Nodes) > 0 || r.AllNodes || len(r.NatAddresses) > 0 || r.Dns != nil || r.AllowInbound != nil:
		return nil, rpcerr.Invalid("anti-spoofing", r.AntiSpoofing, "a created network keeps what it was created with", "give it alone, for the network "+cluster.DefaultNetwork)
	}
	nats, err := parseNATAddresses(r.NatAddresses)
	if err != nil {
		return nil, err
	}
	if r.Force && r.GatewayNode == "" {
		return nil, rpcerr.Invalid("force", "yes", "it applies only with --gateway-node", "leave it out")
	}
	change := networks.Change{GatewayNode: r.GatewayNode, Nodes: r.Nodes, AllNodes: r.AllNodes, NATAddresses: nats, Force: r.Force, DNS: r.Dns, AllowInbound: r.AllowInbound}
	st := s.store.View()
	before, exists := st.Networks().Get(r.Name)
	var refusal error
	if exists && len(nats) > 0 {
		_, refusal = s.carrier(ctx, st, change.Apply(before), before.NATAddresses)
	}
	if refusal == nil && r.GatewayNode != "" && (r.GatewayNode != before.GatewayNode || r.Force) {
		refusal = s.checkSilent(ctx, st, before, "")
	}
	_, _, replayed, err := s.reserve(ctx, "SetNetwork", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		if refusal != nil {
			return "", refusal
		}
		if r.AntiSpoofing != "" {
			return r.Name, networks.SetAntiSpoofing(tx.Tx, r.AntiSpoofing == "yes", now)
		}
		return r.Name, networks.Set(tx.Tx, r.Name, change)
	})
	if err != nil {
		return nil, err
	}
	if r.GatewayNode != "" || nats != nil || r.Dns != nil || r.AllowInbound != nil {
		from, _ := st.Nodes().Get(before.GatewayNode)
		if err := s.awaitChange(ctx, r, from.State == cluster.NodeOnline && (replayed || r.GatewayNode != from.Name)); err != nil {
			return nil, err
		}
	}
	return s.networkNow(ctx, r.Name)
}

// awaitChange returns when a network's gateway is as r has asked. planned: r has begun a handover from a node that was at work.
func (s *Server) awaitChange(ctx context.Context, r *vzpb.SetNetworkRequest, planned bool) error {
	problem := s.awaitGateway(ctx, r.Name)
	// After a crash that takes the former gateway's lease, and perhaps a promise of its witnesses.
	for begin := time.Now(); problem != "" && time.Since(begin) < handoverPatience && ctx.Err() == nil && s.term.Load() != nil; {
		problem = s.awaitGateway(ctx, r.Name)
	}
	if _, err := s.leader(); err != nil { // the client asks the next one
		return err
	}
	switch def, _ := s.store.View().Networks().Get(r.Name); {
	case problem != "":
		return rpcerr.Refuse("network %s: the change is stored, but not in force: %s; see %s", r.Name, problem, cluster.NetworkRef(r.Name).Do("network show"))
	case r.GatewayNode != "" && def.GatewayNode != r.GatewayNode:
		return rpcerr.Refuse("network %s: node %s could not take the gateway, which is on %s now; see the log of its agent", r.Name, r.GatewayNode, def.GatewayNode)
	case r.GatewayNode != "" && planned && def.Role.Lost != "":
		return rpcerr.Refuse("network %s: the gateway has moved to %s, but its connections have not: %s", r.Name, def.GatewayNode, def.Role.Lost)
	}
	return nil
}

// RemoveNetwork implements the Cluster service.
func (s *Server) RemoveNetwork(ctx context.Context, r *vzpb.RemoveNetworkRequest) (*vzpb.RemoveNetworkResponse, error) {
	_, _, _, err := s.reserve(ctx, "RemoveNetwork", r, func(_ *Term, tx *placement.Txn, _ time.Time) (string, error) {
		return r.Name, networks.Remove(tx.Tx, r.Name)
	})
	if err != nil {
		return nil, err
	}
	s.awaitNodes(ctx, func(_ *Term, st *store.State) bool { return networks.Settled(st, r.Name) })
	return &vzpb.RemoveNetworkResponse{}, nil
}

func (s *Server) networkNow(ctx context.Context, name string) (*vzpb.NetworkResponse, error) {
	s.awaitNodes(ctx, func(_ *Term, st *store.State) bool { return networks.Settled(st, name) })
	list, err := listNetworks(s.store.View(), name)
	if err != nil {
		return nil, err
	}
	return list.Networks[0], nil
}

// ListNetworks implements the Cluster service.
func (s *Server) ListNetworks(ctx context.Context, r *vzpb.ListNetworksRequest) (*vzpb.ListNetworksResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	return listNetworks(st, r.Name)
}

func listNetworks(st *store.State, name string) (*vzpb.ListNetworksResponse, error) {
	all := networks.Status(st, name)
	if name != "" {
		if all = slices.DeleteFunc(all, func(n cluster.NetworkStatus) bool { return n.Name != name }); len(all) == 0 {
			return nil, rpcerr.UnknownNetwork(name)
		}
	}
	list, err := eachWithJSON[vzpb.NetworkResponse](all)
	return &vzpb.ListNetworksResponse{Networks: list}, err
}
