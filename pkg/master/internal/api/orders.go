package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/batch"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/bulk"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RunBatch implements the Cluster service.
func (s *Server) RunBatch(ctx context.Context, r *vzpb.RunBatchRequest) (*vzpb.BatchResponse, error) {
	if len(r.Names) > cluster.MaxBatchItems {
		return nil, bulk.ErrTooLarge
	}
	same := proto.CloneOf(r)
	same.AtOnce = false // a command that has detached can be repeated to wait
	return s.beginBatch(ctx, "RunBatch", r, requestHash(same), func(ctx context.Context, c *client.Client) (cluster.Batch, error) {
		b, err := batch.Plan(ctx, c, r)
		if err == nil && r.DryRun && b.Count <= cluster.MaxBatchItems {
			err = (&batch.Runner{Client: c, Update: batch.InMemory(&b, nil), Planned: func(cluster.BatchItem, []byte) {}}).Run(ctx)
		}
		return b, err
	})
}

// RecoverNode implements the Cluster service.
func (s *Server) RecoverNode(ctx context.Context, r *vzpb.RecoverNodeRequest) (*vzpb.BatchResponse, error) {
	same := proto.CloneOf(r)
	same.Expect, same.HostIsOff = nil, false // whoever repeats the request is not asked again
	return s.beginBatch(ctx, "RecoverNode", r, requestHash(same), func(own context.Context, c *client.Client) (cluster.Batch, error) {
		lost, _ := s.store.View().Nodes().Get(r.Node)
		var plan cluster.RecoveryPlan
		out, err := s.PlanRecovery(ctx, &vzpb.PlanRecoveryRequest{Node: r.Node, AcceptOlder: r.AcceptOlder, From: r.From, TryStarts: r.DryRun, Relax: r.Relax})
		if err := cmp.Or(err, json.Unmarshal(out.GetJson(), &plan)); err != nil {
			return cluster.Batch{}, err
		}
		return batch.Recovery(own, c, r, lost, plan)
	})
}

// beginBatch plans a batch, unless its key is known, and stores it.
func (s *Server) beginBatch(ctx context.Context, method string, r plannable, hash string, plan func(context.Context, *client.Client) (cluster.Batch, error)) (*vzpb.BatchResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	var b cluster.Batch
	refusal := cmp.Or(record.RequireFormat(st, cluster.Format6, "a job for many containers"), cluster.ValidateOpKey(r.GetOpKey()))
	if _, known := st.Operations().Get(r.GetOpKey()); known {
		refusal = rpcerr.RefuseForNow("the operation key has just expired; try again")
	} else if refusal == nil {
		refusal = s.Self(ctx, func(ctx context.Context, c *client.Client) (err error) {
			b, err = plan(ctx, c)
			return statusOf(err)
		})
	}
	by, _ := auth.CallerOf(ctx)
	st, id, replayed, err := s.mutateHash(ctx, s.store.Update, method, r.GetOpKey(), hash, func(tx *store.Tx, now time.Time) (id string, err error) {
		if id, err = bulk.Begin(tx, b, by, now); err == nil && r.GetDryRun() {
			err = record.ErrDryRun
		}
		return id, cmp.Or(refusal, err)
	})
	if errors.Is(err, record.ErrDryRun) {
		return withJSON(&vzpb.BatchResponse{}, b)
	}
	if err == nil && replayed {
		st, err = s.store.Update(ctx, func(tx *store.Tx) error {
			bulk.Repeat(tx, id, by, time.Now().UTC())
			return nil
		})
	}
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	b, _ = st.Batches().Get(id)
	return withJSON(&vzpb.BatchResponse{}, b)
}

// statusOf turns the error of a call that has changed nothing back into a master's.
func statusOf(err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}
	code := map[cli.Code]codes.Code{client.Usage: codes.InvalidArgument, client.NotFound: codes.NotFound, client.Conflict: codes.FailedPrecondition}[e.Code]
	return diag.With(e.Diagnostic, status.Error(cmp.Or(e.Status, code, codes.Unavailable), e.Message))
}

// WatchBatch implements the Cluster service.
func (s *Server) WatchBatch(r *vzpb.WatchBatchRequest, stream grpc.ServerStreamingServer[vzpb.BatchResponse]) error {
	var sent store.Rev
	return s.watch(stream.Context(), 0, func(st *store.State, _ session.Snapshot, _ *string) (done bool, err error) {
		rev := st.Batches().Rev(r.Id)
		if rev == 0 {
			return true, rpcerr.NotFound("batch %.40q: unknown; 'job list -a' shows the jobs", cluster.Ref{Kind: "batch", Name: r.Id})
		} else if rev == sent {
			return false, nil
		}
		b, _ := st.Batches().Get(r.Id)
		out, err := withJSON(&vzpb.BatchResponse{}, b)
		if sent = rev; err == nil {
			err = within(stream, out)
		}
		return !b.State.Open(), err
	})
}

// supersede is [bulk.Supersede] for the caller of ctx.
func supersede(ctx context.Context, tx *store.Tx, action, ctid string, now time.Time) {
	by, _ := auth.CallerOf(ctx)
	bulk.Supersede(tx, action, by, now, ctid)
}
