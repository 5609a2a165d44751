package api

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// PlanRecovery implements the Cluster service.
func (s *Server) PlanRecovery(ctx context.Context, r *vzpb.PlanRecoveryRequest) (*vzpb.PlanRecoveryResponse, error) {
	t, err := s.leader()
	if err != nil {
		return nil, err
	}
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(recovery.Lost(st.Nodes(), r.Node), record.RequireFormat(st, cluster.Format5, "recovering a node")); err != nil {
		return nil, err
	}
	p := recovery.Planner{Failover: t.HA.Plan, AcceptOlder: r.AcceptOlder}
	plan := cluster.RecoveryPlan{Node: r.Node}
	p.Backups, plan.Warnings = s.backupsOfNode(ctx, st, r.Node)
	err = t.Allocator.Preview(ctx, func(tx *placement.Txn) error {
		p.Seen, _ = t.Registry.Snapshot()
		p.Now = time.Now()
		plan.Steps = p.Plan(tx, r.Node)
		return nil
	})
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	raw, err := record.Encode(plan)
	return &vzpb.PlanRecoveryResponse{Json: raw}, err
}

// backupsOfNode lists the backups of a node's containers, the newest first, and why some repositories were not read.
func (s *Server) backupsOfNode(ctx context.Context, st *store.State, node string) (all []cluster.StoredBackup, failures []string) {
	var ctids []string
	for c := range st.ContainersOn(node) {
		if !c.Spec.AllShared() {
			ctids = append(ctids, c.CTID, c.LastBackup.CTID)
		}
	}
	if len(ctids) == 0 {
		return nil, nil
	}
	for _, name := range knownRepositories(st) {
		some, err := s.storedBackups(ctx, st, name, "", ctids...)
		if all = append(all, some...); err != nil {
			failures = append(failures, rpcerr.Message(err))
		}
	}
	slices.SortFunc(all, newestFirst)
	return all, failures
}

// restoreLost has another node make a lost node's container from a backup. It needs no fence: nothing starts before the import has ended.
func (s *Server) restoreLost(ctx context.Context, r *vzpb.RestoreStoredRequest, was cluster.Container, b cluster.StoredBackup) (*vzpb.ContainerResponse, error) {
	st, ctid, _, err := s.reserve(ctx, restoreMethod, r, func(t *Term, tx *placement.Txn, now time.Time) (string, error) {
		c, _ := tx.Containers().Get(was.CTID)
		if err := cmp.Or(stillThere(was, c), recovery.Lost(tx.Nodes(), r.LostNode)); err != nil {
			return "", err
		}
		if c.Node != r.LostNode {
			return "", rpcerr.Refuse("container %s: it is on %s, not on %s; nothing was restored", record.Label(c), c.Node, r.LostNode)
		}
		seen, _ := t.Registry.Snapshot()
		to, err := recovery.Target(tx, c, seen, b.Repository, r.On)
		if err != nil {
			return "", err
		}
		c.BeginRecovery(to.Name, restoreTask(cluster.TaskImport, b), now)
		c.Changed = now
		tx.PutContainer(c)
		return c.CTID, nil
	})
	if err != nil {
		return nil, err
	}
	return s.containerNow(st, ctid)
}

// recovering refuses to remove a node to which a container returns if its recovery fails.
func recovering(all iter.Seq[cluster.Container], node string) error {
	for c := range all {
		if c.Recovering() && c.Task.Lost.Node == node {
			return rpcerr.RefuseForNow("node %s: its container %s is being recovered; wait until that has ended", node, record.Label(c))
		}
	}
	return nil
}
