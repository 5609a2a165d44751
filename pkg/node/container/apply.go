package container

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// Apply implements [node.Runtime]. Of a running container it changes the limits, the network and the names; the rest of the spec comes into force at the next start.
func (r *Runtime) Apply(ctx context.Context, c cluster.Container) error {
	defer r.copies.Lock(c.CTID)()
	if err := r.apply(ctx, c); err != nil {
		if c.AttachmentsBefore != nil && ctx.Err() == nil {
			err = errors.Join(err, r.takeBack(ctx, c))
		}
		return fmt.Errorf("apply the spec of %s: %w", c.CTID, err)
	}
	return nil
}

func (r *Runtime) apply(ctx context.Context, c cluster.Container) error {
	rec, err := r.copies.HeldFor(c)
	if err != nil {
		return err
	}
	before := rec
	// The epoch must not wait for a change that may fail, or no later order would be carried out. It is durable before shared storage is touched.
	if rec.Epoch, rec.Spec.Epoch = c.Epoch, c.Epoch; rec.Epoch != before.Epoch {
		if err := r.copies.Record(ctx, rec); err != nil {
			return err
		}
	}
	_, st, _, err := r.boxes.Running(c.CTID)
	if err != nil {
		return err
	}
	var b *sandbox.Box
	var refused, failure error
	if st != libcontainer.Stopped {
		if b, err = r.boxes.RunningBox(c); err != nil {
			return err
		}
		if err := b.BeginChange(before.Spec); err != nil {
			return err
		}
		refused = b.SetLimits()
	}
	if rec.Refused = nil; refused != nil {
		if c.DiskBefore != nil || c.AttachmentsBefore != nil { // the masters take that back, and order the rest again
			return refused
		}
		// All else is applied with the memory that it has.
		rec.Refused = new(c.Spec)
		s, was := &c.Spec, before.Spec.Spec
		s.Resources.MemoryBytes, s.Unlimited.Memory, s.SwapBytes = was.Resources.MemoryBytes, was.Unlimited.Memory, was.SwapBytes
		c.SpecGen = before.SpecGen
		b.Container = c
		failure = b.SetLimits()
	}
	if c.AttachmentsBefore != nil || !before.Spec.Spec.Attachments().Equal(c.Spec.Attachments()) {
		if err := r.changeAttachments(ctx, c, b == nil); err != nil {
			return err
		}
	}
	if old := rec.Spec.Spec.Disk(); c.DiskBefore != nil || old != c.Spec.Disk() {
		rec.Spec = c // SpecGen waits, so that a next agent finishes it
		if err := r.copies.Record(ctx, rec); err != nil {
			return err
		}
		if err := r.resize(ctx, c, r.copies.Root(c), b == nil); err != nil {
			return err
		}
	}
	if err := r.copies.Claim(ctx, c); err != nil {
		return err
	}
	if failure = errors.Join(failure, r.update(ctx, before.Spec, c, b)); failure == nil {
		rec.SpecGen, rec.Spec = c.SpecGen, c
	} else if refused == nil && c.DiskBefore == nil && c.AttachmentsBefore == nil {
		rec.Refused = new(c.Spec)
	}
	failure = errors.Join(refused, failure)
	if err := r.copies.Record(ctx, rec); err != nil {
		return err
	}
	if b == nil || c.Spec.HA && r.Guard().Watched(c.CTID) {
		return failure
	}
	return errors.Join(failure, r.boxes.Fence(ctx, c))
}

// update brings a container's resources from old to c; of a stopped one, whose b is nil, the files with its names.
func (r *Runtime) update(ctx context.Context, old, c cluster.Container, b *sandbox.Box) error {
	if old.Spec.UserData != c.Spec.UserData {
		dir, err := r.copies.Root(c).Mount(ctx)
		if err == nil {
			err = guestnet.CheckSeed(dir, c.IDBase, c.Spec.UserData)
		}
		if err != nil {
			return err
		}
	}
	if b != nil {
		return b.Update(ctx, old)
	}
	if !guestnames.Differ(old, c) {
		return nil
	}
	dir, err := r.copies.Root(c).Mount(ctx)
	if err != nil {
		return err
	}
	return r.names().Update(dir, old, c)
}

// changeAttachments refuses bind mounts and devices that cannot be had here, and brings the volumes on the disk to c's spec.
func (r *Runtime) changeAttachments(ctx context.Context, c cluster.Container, stopped bool) error {
	root, err := r.copies.Root(c).Mount(ctx)
	if err == nil {
		err = r.boxes.Check(ctx, c, root)
	}
	if err == nil {
		err = r.copies.AddNewVolumes(ctx, c)
	}
	for _, v := range r.copies.Volumes(c)[1:] {
		if err == nil {
			err = v.Named(r.resize(ctx, c, v, stopped))
		}
	}
	return err
}

// takeBack undoes a change of attachments that has failed, as the masters will.
func (r *Runtime) takeBack(ctx context.Context, c cluster.Container) (err error) {
	rec, err := r.copies.HeldFor(c)
	if err != nil {
		return nil // nothing was done
	}
	was := rec.Spec
	was.Spec, was.AttachmentsBefore = was.Spec.WithAttachments(*c.AttachmentsBefore), nil
	if b, stopped := r.boxes.RunningBox(was); stopped == nil {
		tried := was
		tried.Spec = was.Spec.WithAttachments(c.Spec.Attachments())
		err = b.Update(ctx, tried)
	}
	for _, v := range r.copies.Volumes(was)[1:] {
		err = errors.Join(err, v.Limit(ctx))
	}
	return errors.Join(err, r.copies.DropNewVolumes(ctx, c))
}

// resize gives a volume the layout and limits of c's spec. After an error it is as it was.
func (r *Runtime) resize(ctx context.Context, c cluster.Container, v storage.Volume, stopped bool) error {
	err := v.Resize(ctx)
	if !stopped || !errors.Is(err, storage.ErrOffline) {
		return err
	}
	if err := r.boxes.Clean(c.CTID); err != nil {
		return err
	}
	defer r.meters.ForgetDisk(c.CTID)
	return r.copies.Convert(ctx, c, v)
}
