package api

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ListNodes implements the Cluster service.
func (s *Server) ListNodes(ctx context.Context, r *vzpb.ListNodesRequest) (*vzpb.ListNodesResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	page := newPager(r.Page)
	listed := st.Nodes().Where(func(n *cluster.Node) bool { return (r.Name == "" || n.Name == r.Name) && page.take(n.Name) })
	now, groups := s.present(st, seen), s.groups.of(st.Nodes())
	nodes, err := answerEach(listed, func(n cluster.Node) (*vzpb.NodeResponse, error) {
		one, err := now.node(n)
		if err == nil {
			one.ExchangeJson, err = record.Encode(groups.exchange(n, r.Name != ""))
		}
		page.weigh(one)
		return one, err
	})
	if err == nil && r.Name != "" && len(nodes) == 0 {
		return nil, rpcerr.UnknownNode(r.Name)
	}
	return &vzpb.ListNodesResponse{Nodes: nodes, NextPageToken: page.next}, err
}

func (p present) node(n cluster.Node) (*vzpb.NodeResponse, error) {
	out, err := withJSON(&vzpb.NodeResponse{}, n)
	if l := p.live(n.Name, time.Now()); l != nil && err == nil {
		out.LiveJson, err = record.Encode(l)
	}
	if g, ok := p.s.peers.GossipOf(identity.Node, n.Name); ok && err == nil {
		out.GossipJson, err = record.Encode(g)
	}
	return out, err
}

// CordonNode implements the Cluster service.
func (s *Server) CordonNode(ctx context.Context, r *vzpb.CordonNodeRequest) (*vzpb.NodeResponse, error) {
	if len(r.Reason) > 1024 {
		return nil, rpcerr.Invalid("reason", r.Reason, "longer than 1024 bytes", "shorten it")
	}
	return s.changeNode(ctx, "CordonNode", r, r.Name, func(_ *store.State, n *cluster.Node, now time.Time) (changed bool, _ error) {
		if !r.Cordon && n.Maintenance.State.OutOfService() {
			return false, rpcerr.Refuse("node %s is in maintenance (%s); %s returns it to service without moving anything",
				n.Name, n.Maintenance.State, cluster.NodeRef(n.Name).Do("restore --skip"))
		}
		if n.Cordoned != r.Cordon || (r.Cordon && n.CordonReason != record.ClipText(r.Reason)) {
			n.Cordoned, n.CordonReason, n.Changed = r.Cordon, "", now
			if r.Cordon {
				n.CordonReason = record.ClipText(r.Reason)
			}
			changed = true
		}
		return changed, nil
	})
}

// changeNode makes a change of one node, and answers with its record.
func (s *Server) changeNode(ctx context.Context, method string, r keyed, name string, change func(*store.State, *cluster.Node, time.Time) (changed bool, _ error)) (*vzpb.NodeResponse, error) {
	var lost []string
	st, _, _, err := s.reserve(ctx, method, r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		n, ok := tx.Nodes().Get(name)
		if !ok {
			return "", rpcerr.UnknownNode(name)
		}
		changed, err := change(tx.State(), &n, now)
		if changed && err == nil {
			lost, err = tx.GuardNode(n)
			tx.Nodes().Put(n)
		}
		return name, err
	})
	if err != nil {
		return nil, err
	}
	n, ok := st.Nodes().Get(name)
	if !ok {
		return nil, rpcerr.UnknownNode(name)
	}
	var seen session.Snapshot
	if t := s.term.Load(); t != nil {
		seen = t.Registry.Of(n.Name)
	}
	out, err := s.present(st, seen).node(n)
	out.Warnings = lost
	return out, err
}
