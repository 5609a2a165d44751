package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The steps of a rotation, on the wire.
const (
	keyAdd    = "add"
	keyUse    = "use"
	keyRemove = "remove"
)

// GossipKeys implements the Cluster service.
func (s *Server) GossipKeys(ctx context.Context, _ *vzpb.GossipKeysRequest) (*vzpb.GossipKeysResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := s.gossipKeys(ctx, st, seen)
	if err != nil {
		return nil, err
	}
	return withJSON(&vzpb.GossipKeysResponse{}, keys)
}

func (s *Server) gossipKeys(ctx context.Context, st *store.State, seen session.Snapshot) (cluster.GossipKeys, error) {
	ring, ok := st.Keyrings().Get(cluster.KeyringID)
	if !ok {
		return cluster.GossipKeys{}, rpcerr.Refuse("the gossip has no keys so far: the masters generate the first one when all of them support it (see %s for their versions)",
			diag.Do("master list"))
	}
	return confirmations(ring, st, seen, s.peers.List(ctx, st), time.Now().Add(-s.cfg.Leases.Silent())), nil
}

// confirmations tells who has confirmed the present keys: nodes with their reports since some time, masters by their answers.
func confirmations(ring cluster.Keyring, st *store.State, seen session.Snapshot, masters []cluster.MasterInfo, since time.Time) cluster.GossipKeys {
	out := cluster.GossipKeys{Gen: ring.Gen}
	for i, k := range ring.Keys {
		out.Keys = append(out.Keys, cluster.GossipKeyInfo{ID: k.ID, InUse: i == 0, Created: k.Created})
	}
	add := func(kind identity.Kind, name string, gen uint64, reachable bool) {
		out.Members = append(out.Members, cluster.KeyringMember{Kind: string(kind), Name: name, Gen: gen, Confirmed: gen == ring.Gen, Reachable: reachable})
	}
	for _, m := range masters {
		gen := uint64(0)
		if m.State != nil {
			gen = m.State.Keyring
		}
		add(identity.Master, m.ID, gen, m.State != nil)
	}
	for n := range st.Nodes().All() {
		gen, reports := uint64(0), false
		if r := seen.Nodes[n.Name]; r != nil {
			gen, reports = r.Host.Keyring, r.At.After(since)
		}
		add(identity.Node, n.Name, gen, reports)
	}
	return out
}

// ChangeGossipKey implements the Cluster service. Each step after the first waits until every member has confirmed the one before:
// then no member is ever spoken to with a key that it does not have, however long the steps are apart.
func (s *Server) ChangeGossipKey(ctx context.Context, r *vzpb.ChangeGossipKeyRequest) (*vzpb.GossipKeysResponse, error) {
	if !slices.Contains([]string{keyAdd, keyUse, keyRemove}, r.Action) {
		return nil, rpcerr.Invalid("action", r.Action, "no step of a rotation", "use add, use or remove")
	}
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	checked := uint64(0)
	if _, done := st.Operations().Get(r.OpKey); !done {
		keys, err := s.gossipKeys(ctx, st, seen)
		if err != nil {
			return nil, err
		}
		if late := keys.Unconfirmed(); len(late) > 0 {
			return nil, rpcerr.Refuse("not all members have confirmed the present keys: %s; wait for them, or remove those that are permanently gone ('node remove', 'master remove')", strings.Join(late, ", "))
		}
		checked = keys.Gen
	}
	st, _, _, err = s.mutate(ctx, "ChangeGossipKey", r, func(tx *store.Tx, now time.Time) (string, error) {
		ring, _ := tx.Keyrings().Get(cluster.KeyringID)
		if ring.Gen != checked {
			return "", status.Error(codes.Aborted, "somebody else has changed the keys just now; nothing was changed, look at 'gossip key list'")
		}
		id := r.Id
		if r.Action == keyAdd {
			if len(ring.Keys) >= member.MaxKeys {
				return "", rpcerr.Refuse("there are %d keys already: finish the rotation first ('gossip key use', 'gossip key remove')", len(ring.Keys))
			}
			k, err := s.peers.NewGossipKey(tx, now)
			if err != nil {
				return "", err
			}
			id, ring.Keys = k.ID, append(ring.Keys, k)
		} else if err := rotate(&ring, r.Action, r.Id); err != nil {
			return "", err
		}
		ring.Gen++
		tx.Keyrings().Put(ring)
		return id, nil
	})
	if err != nil {
		return nil, err
	}
	keys, err := s.gossipKeys(ctx, st, seen)
	if err != nil {
		return nil, err
	}
	return withJSON(&vzpb.GossipKeysResponse{}, keys)
}

// rotate uses or removes a key that is there.
func rotate(ring *cluster.Keyring, action, id string) error {
	i := slices.IndexFunc(ring.Keys, func(k cluster.GossipKey) bool { return k.ID == id })
	switch {
	case i < 0:
		return rpcerr.NotFound("gossip key %q: unknown; %s shows the keys", cluster.Ref{Kind: "gossip-key", Name: id}, diag.Do("gossip key list"))
	case action == keyUse && i == 0:
		return rpcerr.Refuse("gossip key %s is in use already", id)
	case action == keyUse:
		k := ring.Keys[i]
		ring.Keys = slices.Insert(slices.Delete(ring.Keys, i, i+1), 0, k)
	case i == 0:
		return rpcerr.Refuse("gossip key %s is in use: 'gossip key use' another one first", id)
	default:
		ring.Keys = slices.Delete(ring.Keys, i, i+1)
	}
	return nil
}
