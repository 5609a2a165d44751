package container

import (
	"context"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// Create implements [node.Runtime]. The record that it leaves has run generation 0: no order to start or stop has been carried out.
func (r *Runtime) Create(ctx context.Context, c cluster.Container, templateTar string) error {
	err := r.copies.Create(ctx, c, func(volumes []storage.Volume, omitted *unpack.Omissions) error {
		root, err := volumes[0].Mount(ctx)
		if err != nil {
			return err
		}
		if err := r.tasks.FillRoot(ctx, c, templateTar, root, omitted); err != nil {
			return err
		}
		return r.tasks.SeedVolumes(ctx, c, root, volumes[1:])
	})
	if err != nil {
		return fmt.Errorf("create %s: %w", c.CTID, err)
	}
	return nil
}

func (r *Runtime) names() guestnames.Writer { return r.boxes.Names() }

// Attach implements [node.Runtime].
func (r *Runtime) Attach(ctx context.Context, c cluster.Container) error {
	if err := r.tasks.UndoSwap(ctx, c); err != nil {
		return fmt.Errorf("attach %s: put back the files that its cancelled %s has replaced: %w", c.CTID, c.Task.Title(), err)
	}
	if err := r.copies.Attach(ctx, c); err != nil {
		return fmt.Errorf("attach %s: %w", c.CTID, err)
	}
	return nil
}
