package container

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/replicate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Replicate implements [node.Replicator].
func (r *Runtime) Replicate(ctx context.Context, c cluster.Container, to rootcopy.Config) (node.Replication, error) {
	to.Cache = r.standby.Cache(c.CTID)
	return replicate.Host{Copies: r.copies, Boxes: r.boxes, WhileFrozen: r.tasks.WhileFrozen, Log: r.log}.Connect(ctx, c, to)
}

// ServeReplica implements [node.Replicator].
func (r *Runtime) ServeReplica(c cluster.Container, open *vzpb.TransferOpen, stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]) error {
	return r.standby.Serve(c, open, stream)
}

// Replicas implements [node.Replicator].
func (r *Runtime) Replicas() ([]cluster.HeldReplica, []cluster.KeptReport) { return r.standby.List() }

// Promote implements [node.Replicator].
func (r *Runtime) Promote(ctx context.Context, c cluster.Container) error {
	if c.Replica.Kept.CTID != "" {
		return r.standby.Revive(ctx, c, r.tasks.LocalSnapshots(c.CTID))
	}
	return r.standby.Promote(ctx, c)
}

// DropReplica implements [node.Replicator].
func (r *Runtime) DropReplica(_ context.Context, name cluster.CopyName) error {
	return r.standby.Drop(name)
}

// DropKept implements [node.Replicator].
func (r *Runtime) DropKept(_ context.Context, name cluster.CopyName) error {
	return r.standby.DropKept(name)
}

// Keep implements [node.Replicator].
func (r *Runtime) Keep(ctx context.Context, name cluster.CopyName) error {
	return r.end(ctx, name.CTID, name.Epoch, func(rec Record) (bool, error) {
		if rec.Spec.Spec.AllShared() && r.copies.CheckListedHere(rec.Spec) == nil { // only links, which would lead to whatever takes that place
			return false, nil
		}
		return true, r.standby.SetAside(ctx, rec, r.tasks.LocalSnapshots(name.CTID))
	})
}

// demote makes a replica of a copy, or removes it if it cannot be one and is not needed. since is when it last ran; zero: that is not known.
func (r *Runtime) demote(ctx context.Context, name cluster.CopyName, since time.Time, needed bool) error {
	return r.end(ctx, name.CTID, name.Epoch, func(rec Record) (bool, error) { return r.standby.Demote(ctx, rec.Spec, since, needed) })
}

func (r *Runtime) keepStaged(ctx context.Context, c cluster.Container, staged []storage.Volume) error {
	return r.standby.SetStagedAside(ctx, copies.RecordOf(c), staged, r.tasks.LocalSnapshots(c.CTID))
}
