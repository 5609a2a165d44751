package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/auth"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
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
	var backups []cluster.StoredBackup
	if strings.HasPrefix(r.From, cluster.FromBackup) && was.CTID != "" {
		backups, _ = s.backupsOf(ctx, st, map[string]string{was.CTID: r.From}, was)
	}
	storages, fence := s.surveyStorages(ctx, was.CTID), map[string]time.Time{}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool {
		return n.State == cluster.NodeOffline && (n.Name == was.Node || was.Adopt) && !r.DryRun
	}) {
		fence[n.Name] = seen.LastHeard(n.Name)
		if err := wait.Sleep(ctx, time.Until(fence[n.Name].Add(s.cfg.Leases.Takeover()))); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	var plan recovery.Takeover
	var after *store.State
	var ctid string
	var replayed bool
	var reserving *placement.Txn
	update := func(ctx context.Context, run func(*store.Tx) error) (*store.State, error) {
		fn := func(tx *placement.Txn) error {
			reserving = tx
			return run(tx.Tx)
		}
		if r.DryRun {
			return t.Allocator.Try(ctx, fn)
		}
		return t.reserveFenced(ctx, fence, fn)
	}
	err = s.makingRoom(ctx, t, func() (planned, err error) {
		after, ctid, replayed, err = s.mutateHash(ctx, update, "Failover", r.OpKey, requestHash(r), func(tx *store.Tx, _ time.Time) (string, error) {
			p := t.planner(backups, storages)
			if p.Leeway, planned = t.leeway(ctx, tx.State(), r.Relax); planned == nil {
				plan, planned = failOver(ctx, reserving, p, r, fence)
			}
			return plan.CTID, planned
		})
		return planned, err
	})
	switch {
	case errors.Is(err, record.ErrDryRun):
		after, ctid = st, plan.CTID
		tried := s.tryStarts(ctx, []cluster.Container{plan.Planned()})[0]
		// A refusal is a warning, since clients ask for the plan before they take the container over, which saves its data all the same.
		if plan.Warn(cluster.CodeUnchecked, tried.unchecked...); tried.refusal != nil {
			plan.Warn(cluster.CodeStartRefused, rpcerr.Message(tried.refusal))
		}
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

func failOver(ctx context.Context, tx *placement.Txn, p recovery.Planner, r *vzpb.FailoverRequest, fence map[string]time.Time) (t recovery.Takeover, err error) {
	c, ok := tx.FindContainer(r.Name)
	if !ok {
		return t, rpcerr.UnknownContainer(r.Name)
	}
	if err := mayOrder(ctx, "Failover", c); err != nil {
		return t, err
	}
	t, err = p.Failover(tx, c, r.From)
	if err == nil && r.LostNode != "" && (c.Node != r.LostNode || len(t.Silent) > 1) {
		return t, rpcerr.Refuse("container %s: it may be on another host than %s by now; see %s", record.Label(c), r.LostNode, cluster.ContainerRef(c.CTID).Do("copies"))
	}
	if err = cmp.Or(err, mayUnpin(ctx, c, t)); err != nil || r.DryRun {
		return t, cmp.Or(err, record.ErrDryRun)
	}
	for _, node := range t.Silent {
		if _, known := tx.Nodes().Get(node); known && fence[node].IsZero() {
			return t, rpcerr.RefuseForNow("container %s: its node %s has only just gone offline; try again", record.Label(c), node)
		}
	}
	return t, p.Store(tx, t, r.HostIsOff)
}

// mayUnpin keeps an operator from taking a container's bind mounts and devices to a host of their choice. They cannot make its node fail.
func mayUnpin(ctx context.Context, c cluster.Container, t recovery.Takeover) error {
	if !t.OwnerReports || t.To == c.Node || len(c.Pins()) == 0 {
		return nil
	}
	return auth.Require(ctx, cluster.RoleAdmin, "its bind mounts or devices would give it access to another host")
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
	return s.amend(ctx, "DropKept", r, r.Name, func(tx *store.Tx, c *cluster.Container, now time.Time) error {
		if err := record.Unprotected(*c, "remove a kept copy"); err != nil {
			return err
		}
		found := len(c.Given) > 0 && (r.Node == "" && len(c.KeptOn()) == 0 || r.Node != "" && r.Node == c.Replica.Node)
		if found {
			if err := cmp.Or(record.Unlocked(tx, *c), record.DiskSettled(*c)); err != nil {
				return err
			}
			c.Given, c.SpecGen = nil, c.SpecGen+1
		}
		for i, k := range c.Kept {
			if r.Node == "" || k.Node == r.Node {
				c.Kept[i].Drop, found = true, true
			}
		}
		if !found {
			return rpcerr.Refuse("container %s: no copy of it is kept on %s; %s lists its kept copies",
				record.Label(*c), cmp.Or(r.Node, "any node"), cluster.ContainerRef(c.CTID).Do("show"))
		}
		c.Changed = now
		return nil
	})
}
