package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// CreateNetwork implements the Cluster service. It answers when the nodes have set the network up, or have said why not.
func (s *Server) CreateNetwork(ctx context.Context, r *vzpb.CreateNetworkRequest) (*vzpb.NetworkResponse, error) {
	var def cluster.NetworkDef
	if len(r.Json) > 64<<10 {
		return nil, rpcerr.Invalid("network", r.Name, "larger than 64 KiB", "send less")
	}
	dec := json.NewDecoder(bytes.NewReader(r.Json))
	dec.DisallowUnknownFields()
	if err := cmp.Or(json.Unmarshal(r.Json, new(json.RawMessage)), dec.Decode(&def)); err != nil {
		return nil, rpcerr.Invalid("network", r.Name, "not a network: "+err.Error(), "send cluster.NetworkDef as JSON")
	}
	def.Name = r.Name
	_, _, _, err := s.mutate(ctx, "CreateNetwork", r, func(tx *store.Tx, now time.Time) (string, error) {
		return def.Name, networks.Create(tx, def, now)
	})
	if err != nil {
		return nil, err
	}
	return s.networkNow(ctx, def.Name)
}

// SetNetwork implements the Cluster service.
func (s *Server) SetNetwork(ctx context.Context, r *vzpb.SetNetworkRequest) (*vzpb.NetworkResponse, error) {
	switch {
	case r.AntiSpoofing == "":
	case r.AntiSpoofing != "yes" && r.AntiSpoofing != "no":
		return nil, rpcerr.Invalid("anti-spoofing", r.AntiSpoofing, "neither yes nor no", "give one of them")
	case r.Name != cluster.DefaultNetwork || r.GatewayNode != "" || len(r.Nodes) > 0 || r.AllNodes:
		return nil, rpcerr.Invalid("anti-spoofing", r.AntiSpoofing, "a created network keeps what it was created with", "give it alone, for the network "+cluster.DefaultNetwork)
	}
	_, _, _, err := s.reserve(ctx, "SetNetwork", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		if r.AntiSpoofing != "" {
			return r.Name, networks.SetAntiSpoofing(tx.Tx, r.AntiSpoofing == "yes", now)
		}
		return r.Name, networks.Set(tx.Tx, r.Name, networks.Change{GatewayNode: r.GatewayNode, Nodes: r.Nodes, AllNodes: r.AllNodes})
	})
	if err != nil {
		return nil, err
	}
	return s.networkNow(ctx, r.Name)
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
	out := &vzpb.ListNetworksResponse{}
	for _, n := range all {
		raw, err := record.Encode(n)
		if err != nil {
			return nil, err
		}
		out.Networks = append(out.Networks, &vzpb.NetworkResponse{Json: raw})
	}
	return out, nil
}
