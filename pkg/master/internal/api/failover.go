package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// failoverTime is how long storing an operator's failover may take. Its node gets no answer meanwhile.
const failoverTime = 10 * time.Second

// Failover implements the Cluster service.
func (s *Server) Failover(ctx context.Context, r *vzpb.FailoverRequest) (*vzpb.ContainerResponse, error) {
	t, err := s.leader()
	if err != nil {
		return nil, err
	}
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	was, _ := st.FindContainer(r.Name)
	var fence map[string]time.Time
	if n, _ := st.Nodes().Get(was.Node); n.State == cluster.NodeOffline && !r.DryRun {
		fence = map[string]time.Time{n.Name: seen.LastHeard(n.Name)}
		if err := wait.Sleep(ctx, time.Until(fence[n.Name].Add(s.cfg.Leases.Takeover()))); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	var plan failover.Promotion
	var reserving *placement.Txn
	update := func(ctx context.Context, run func(*store.Tx) error) (*store.State, error) {
		return t.reserveFenced(ctx, fence, func(tx *placement.Txn) error {
			reserving = tx
			return run(tx.Tx)
		})
	}
	after, ctid, replayed, err := s.mutateHash(ctx, update, "Failover", r.OpKey, requestHash(r), func(*store.Tx, time.Time) (_ string, err error) {
		plan, err = t.failOver(ctx, reserving, r, fence)
		return plan.CTID, err
	})
	switch {
	case errors.Is(err, record.ErrDryRun):
		after, ctid = st, plan.CTID
	case err != nil:
		return nil, err
	case !replayed:
		slog.Warn("fail-over by hand", "ctid", ctid, "from", plan.From, "to", plan.To, "data", plan.Data(), "unfenced", plan.Unfenced)
	}
	out, err := s.containerNow(after, ctid)
	if err == nil && !replayed {
		out.FailoverPlanJson, err = record.Encode(plan.FailoverPlan)
	}
	return out, err
}

func (t *Term) failOver(ctx context.Context, tx *placement.Txn, r *vzpb.FailoverRequest, fence map[string]time.Time) (p failover.Promotion, err error) {
	c, ok := tx.FindContainer(r.Name)
	if !ok {
		return p, rpcerr.UnknownContainer(r.Name)
	}
	if err := mayOrder(ctx, "Failover", c); err != nil {
		return p, err
	}
	seen, _ := t.Registry.Snapshot()
	now := time.Now()
	if p, err = t.HA.Plan(tx, c, seen, now); err != nil || r.DryRun {
		return p, cmp.Or(err, record.ErrDryRun)
	}
	if _, held := fence[c.Node]; !held {
		return p, rpcerr.RefuseForNow("container %s: its node %s has only just gone offline; try again", record.Label(c), c.Node)
	}
	return p, t.HA.ByHand(tx, c, p, r.HostIsOff, seen, now)
}

// reserveFenced stores a change while the nodes in fence get no lease, as a reconciler's step does.
func (t *Term) reserveFenced(ctx context.Context, fence map[string]time.Time, fn func(*placement.Txn) error) (*store.State, error) {
	unfence, err := t.Registry.AwaitFence(ctx, fence)
	if err != nil {
		return nil, rpcerr.RefuseForNow("%v; nothing was changed", err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), failoverTime) // a caller that leaves must not make the outcome unknown
	defer cancel()
	st, err := t.Allocator.Reserve(ctx, fn)
	if errors.Is(err, store.ErrUnknown) && len(fence) > 0 {
		t.Resign(fmt.Errorf("fail-over by hand: %w", err))
	} else {
		unfence()
	}
	return st, err
}

// DropKept implements the Cluster service. A node that is offline removes its copy when it returns.
func (s *Server) DropKept(ctx context.Context, r *vzpb.DropKeptRequest) (*vzpb.ContainerResponse, error) {
	st, ctid, _, err := s.mutate(ctx, "DropKept", r, func(tx *store.Tx, now time.Time) (string, error) {
		c, ok := tx.FindContainer(r.Name)
		if !ok {
			return "", rpcerr.UnknownContainer(r.Name)
		}
		if err := cmp.Or(mayOrder(ctx, "DropKept", c), record.Unprotected(c, "remove a kept copy")); err != nil {
			return "", err
		}
		found := false
		for i, k := range c.Kept {
			if r.Node == "" || k.Node == r.Node {
				c.Kept[i].Drop, found = true, true
			}
		}
		if !found {
			return "", rpcerr.Refuse("container %s: no copy of it is kept on %s; 'show %s' lists its kept copies", record.Label(c), cmp.Or(r.Node, "any node"), c.CTID)
		}
		c.Changed = now
		tx.Containers().Put(c)
		return c.CTID, nil
	})
	if err != nil {
		return nil, err
	}
	return s.containerNow(st, ctid)
}

// noCopyLeft refuses to forget a container of which another node has files: its tombstone would have them deleted.
func noCopyLeft(c cluster.Container, seen session.Snapshot) error {
	if c.State == cluster.ContainerDestroying {
		return nil
	}
	for _, node := range c.Replica.Nodes() {
		if r := seen.Nodes[node]; r == nil && !c.Adopt || r.ReplicaOf(c.CTID, time.Now()).Of(c) {
			return rpcerr.Refuse("container %s has a replica on %s; save it with 'failover %s', or discard it with 'destroy --force %[3]s'", record.Label(c), node, c.CTID)
		}
	}
	return record.NothingKept(c)
}
