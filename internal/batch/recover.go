package batch

import (
	"cmp"
	"context"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Recovery makes the batch that carries out a plan. lost is the node as it was before the plan was made.
func Recovery(ctx context.Context, c *client.Client, r *vzpb.RecoverNodeRequest, lost cluster.Node, plan cluster.RecoveryPlan) (b cluster.Batch, err error) {
	b.Action, b.Key, b.On, b.LostBoot = cluster.BatchRecover, r.OpKey, r.Node, lost.BootID
	b.Warnings, b.WarningDiagnostics = plan.Warnings, plan.WarningDiagnostics
	for _, s := range plan.Steps {
		of, err := c.Container(ctx, s.CTID)
		if err != nil {
			return b, err
		}
		it := cluster.BatchItem{CTID: s.CTID, Name: s.Name, Created: of.Created, Node: s.To, State: cluster.JobQueued, Recovery: &s}
		switch agreed, named := r.Expect[s.CTID]; {
		case s.Problem != "":
			end(&it, &client.Error{Code: client.Conflict, Message: s.Problem, Diagnostic: s.Diagnostic}, len(plan.Steps))
		case len(r.Expect) > 0 && (!named || agreed != s.Copy):
			end(&it, cli.Errorf(client.Conflict, "the plan has changed: it would come from %s now; repeat the recovery", s.Copy), len(plan.Steps))
		case r.DryRun:
			it.State = cluster.JobDone
		case !r.HostIsOff && !plan.Reports:
			return b, cli.Errorf(client.Conflict, "nothing was changed: containers may still run on %s; make sure that the host is off, then give --host-is-off", r.Node)
		}
		b.Items = append(b.Items, it)
	}
	return planned(b, &vzpb.FailoverRequest{HostIsOff: r.HostIsOff, LostNode: r.Node, Relax: r.Relax})
}

// recover gives no order for a container that has left the node: high availability may be faster, and the operator's word is about no other host.
func (r *Runner) recover(ctx context.Context, it *cluster.BatchItem) error {
	c, s, req := r.Client, it.Recovery, &vzpb.FailoverRequest{}
	if err := r.options(req); err != nil || it.Node != r.batch.On {
		return err
	}
	req.OpKey, req.Name, req.From = r.batch.KeyOf(*it), it.CTID, s.Copy
	n, err := c.Node(ctx, r.batch.On)
	switch {
	case err != nil:
	case n.BootID != r.batch.LostBoot:
		err = cli.Errorf(client.Conflict, "host %s has booted since this recovery began; look at it, and repeat the recovery if need be", n.Name)
	case s.Source == cluster.FromBackup && req.HostIsOff:
		_, err = client.Submit(ctx, c.Untimed(), vzpb.ClusterClient.RestoreFromRepository,
			&vzpb.RestoreStoredRequest{OpKey: req.OpKey, Name: it.CTID, Repository: s.Backup.Repository, Id: s.Backup.ID, Replace: true, LostNode: req.LostNode, Relax: req.Relax})
	default:
		_, err = client.Submit(ctx, c.Untimed(), vzpb.ClusterClient.Failover, req)
	}
	if now, unknown := c.Container(ctx, it.CTID); unknown == nil && now.Node != r.batch.On {
		return nil
	}
	return err
}

// takeover returns what to wait for. There is no operation if another has taken the container over, and older masters do not note its task.
func takeover(ctx context.Context, c *client.Client, ctid string, op cluster.Operation, unknown error) (cluster.Operation, error) {
	now, err := c.Container(ctx, ctid)
	if client.Is(unknown, client.NotFound) {
		op, unknown = cluster.Operation{Method: vzpb.Cluster_Failover_FullMethodName, Object: ctid, RunGen: now.RunGen, Created: now.Changed}, nil
	}
	if op.Task == 0 && now.Task.Lost.Node != "" && (now.Task.Open || !now.Task.Began.Before(op.Created)) {
		op.Task = now.Task.ID
	}
	return op, cmp.Or(unknown, err)
}
