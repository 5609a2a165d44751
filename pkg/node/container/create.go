package container

import (
	"context"
	"errors"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// Create implements [node.Runtime]. The record that it leaves has run generation 0: no order to start or stop has been carried out.
func (r *Runtime) Create(ctx context.Context, c cluster.Container, templateTar string) error {
	err := r.copies.Create(ctx, c, func(volumes []storage.Volume, omitted *unpack.Omissions) error {
		root, err := volumes[0].Mount(ctx)
		if err != nil {
			return err
		}
		if err := r.populate(ctx, c, templateTar, root, omitted); err != nil {
			return fmt.Errorf("unpack template: %w", err)
		}
		if err := guestid.Renew(root, guestnames.Hostname(c)); err != nil {
			return fmt.Errorf("give it its own identity: %w", err)
		}
		return errors.Join(guestnet.Adopt(root, c.IDBase, guestnames.Hostname(c)), r.names().Write(root, c), r.boxes.Check(ctx, c, root))
	})
	if err != nil {
		return fmt.Errorf("create %s: %w", c.CTID, err)
	}
	return nil
}

// populate fills a new root from its template.
func (r *Runtime) populate(ctx context.Context, c cluster.Container, templateTar, root string, omitted *unpack.Omissions) error {
	ctx, err := r.copies.Filling(ctx, c, map[string]storage.Volume{"": r.copies.Root(c)})
	if err != nil {
		return err
	}
	limit := c.Spec.Limits().DiskBytes
	into := func(dir string, idBase uint32) error {
		o := unpack.Options{IDBase: idBase, IDRange: cluster.IDRange, MaxBytes: limit}
		if dir == root { // what other roots are copied from has to be whole
			o.Omitted = omitted
		}
		return unpack.File(ctx, templateTar, dir, o)
	}
	if r.copies.Root(c).Shared() || c.Spec.Layout == cluster.LayoutImage || limit > 0 && uint64(sys.FileSize(templateTar)) > limit { // unpack checks the limit
		return into(root, c.IDBase)
	}
	return r.copies.Storage.Populate(ctx, root, c.Digest, c.IDBase, into)
}

func (r *Runtime) names() guestnames.Writer { return r.boxes.Names() }

// Attach implements [node.Runtime].
func (r *Runtime) Attach(ctx context.Context, c cluster.Container) error {
	if err := r.copies.Attach(ctx, c); err != nil {
		return fmt.Errorf("attach %s: %w", c.CTID, err)
	}
	return nil
}
