package batch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// runPatience is how long a start or stop may hold the others up, beyond the time that its init is given.
const runPatience = 10 * time.Minute

// give gives an item's order, unless an earlier run has. wait is nil if there is nothing to wait for.
func (r *Runner) give(ctx context.Context, it *cluster.BatchItem) (wait func() error, err error) {
	c, key := r.Client, r.batch.KeyOf(*it)
	now, err := c.Container(ctx, cmp.Or(it.CTID, it.Name))
	if err == nil && !now.Created.Equal(it.Created) {
		err = cli.Errorf(client.NotFound, "container %s was created after this command was given, and is left alone", now.CTID)
	}
	if it.Node = now.Node; err == nil {
		err = actions[r.batch.Action].give(r, ctx, it)
	}
	if err != nil || r.Planned != nil {
		return nil, err
	}
	if it.Accepted = true; it.Migration != "" {
		return func() error { return awaitMove(ctx, c, it.Migration) }, nil
	}
	var stop vzpb.ContainerOpRequest
	_ = r.options(&stop) // those of other actions have no timeout
	return func() error {
		op, err := c.Outcome(ctx, key)
		if it.Recovery != nil {
			op, err = takeover(ctx, c, it.CTID, op, err)
		}
		if err != nil {
			return errors.New(err.Error()) // without its code: the order was accepted
		}
		if op.Task == 0 && declared.Job(op) != vzpb.Operation_TASK {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, runPatience+time.Duration(stop.TimeoutNs))
			defer cancel()
		}
		last, err := c.AwaitOrder(ctx, op)
		it.Node, it.Warning, it.Diagnostic = cmp.Or(last.Node, it.Node), strings.Join(last.Warnings, "; "), cmp.Or(last.WarningDiagnostics...)
		return err
	}, nil
}

// awaitMove does not wait for a target that has failed after the commit: that migration stays open until the node returns.
func awaitMove(ctx context.Context, c *client.Client, id string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var overdue *time.Timer
	m, err := c.AwaitMigration(ctx, id, func(m cluster.Migration, _ *vzpb.Progress) {
		if overdue == nil && m.Phase.Decided() && m.Reason != "" {
			overdue = time.AfterFunc(runPatience, func() { cancel(fmt.Errorf("migration %s is still open: %s", id, m.Reason)) })
		}
	})
	if overdue != nil {
		overdue.Stop()
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return client.MigrationError(m)
}

func (r *Runner) options(into proto.Message) error {
	return protojson.Unmarshal([]byte(r.batch.Request), into)
}

// submit sends the batch's options together with what own sets.
func submit[Req interface {
	client.Keyed
	proto.Message
}, Resp interface {
	GetJson() []byte
	GetWarnings() []string
}](ctx context.Context, r *Runner, it *cluster.BatchItem, m client.Method[Req, Resp], own Req) ([]byte, error) {
	options := own.ProtoReflect().New().Interface()
	if err := r.options(options); err != nil {
		return nil, cli.Errorf(client.Internal, "the batch's options cannot be read: %v", err)
	}
	proto.Merge(own, options)
	resp, err := client.Submit(ctx, r.Client, m, own)
	if err == nil && r.Planned != nil {
		it.Warning, it.Diagnostic = diag.About(cluster.CodeUnchecked, cluster.ContainerRef(it.CTID), strings.Join(resp.GetWarnings(), "; ")).Parts()
		r.Planned(*it, resp.GetJson())
	}
	return resp.GetJson(), err
}

func power(m client.Method[*vzpb.ContainerOpRequest, *vzpb.ContainerResponse]) func(*Runner, context.Context, *cluster.BatchItem) error {
	return func(r *Runner, ctx context.Context, it *cluster.BatchItem) error {
		_, err := submit(ctx, r, it, m, &vzpb.ContainerOpRequest{OpKey: r.batch.KeyOf(*it), Name: it.CTID, DryRun: r.Planned != nil})
		return err
	}
}

func (r *Runner) backUp(ctx context.Context, it *cluster.BatchItem) error {
	_, err := submit(ctx, r, it, vzpb.ClusterClient.BackupToRepository, &vzpb.RepositoryRequest{OpKey: r.batch.KeyOf(*it), Name: it.CTID})
	return err
}

func move(m client.Method[*vzpb.MigrateRequest, *vzpb.MigrationResponse]) func(*Runner, context.Context, *cluster.BatchItem) error {
	return func(r *Runner, ctx context.Context, it *cluster.BatchItem) error {
		req := &vzpb.MigrateRequest{OpKey: r.batch.KeyOf(*it), Name: it.CTID, DryRun: r.Planned != nil, Assume: r.moved, AssumeQueued: r.Planned != nil && r.batch.AtOnce}
		for _, other := range r.batch.Items {
			req.With = append(req.With, other.CTID)
		}
		var made cluster.Migration
		record, err := submit(ctx, r, it, m, req)
		if err := cmp.Or(err, json.Unmarshal(record, &made)); err != nil {
			return err
		}
		if req.Storage != "" && made.Storage == nil {
			return cli.Errorf(client.Partial, "container %s: the masters ignore --storage, so its migration keeps the storage; upgrade them", made.CTID)
		}
		if it.Node, it.Migration = made.Target, made.ID; req.DryRun && !made.Rehearse {
			r.moved[it.CTID] = made.Target
		}
		return nil
	}
}
