package task

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/application"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// templateFile is where the agent keeps the template with that digest.
func (r *Runner) templateFile(digest string) string {
	return filepath.Join(r.cfg.DataDir, "template", filepath.Base(digest)+".tar")
}

// FillRoot makes an empty directory the root of c, from the template in a file.
func (r *Runner) FillRoot(ctx context.Context, c cluster.Container, templateTar, root string, omitted *unpack.Omissions) error {
	if err := r.populate(ctx, c, templateTar, root, omitted); err != nil {
		return fmt.Errorf("unpack template: %w", err)
	}
	if err := guestid.Renew(root, guestnames.Hostname(c)); err != nil {
		return fmt.Errorf("give it its own identity: %w", err)
	}
	names := r.boxes.Names()
	err := errors.Join(guestnet.Adopt(root, c.IDBase, guestnames.Hostname(c)), names.Write(root, c), r.boxes.Check(ctx, c, root))
	if err != nil || !c.Spec.Application {
		return err
	}
	if err := application.Install(root, c.IDBase, c.Image); err != nil {
		return err
	}
	return sandbox.CheckInit(c, root)
}

// populate fills a new root from its template.
func (r *Runner) populate(ctx context.Context, c cluster.Container, templateTar, root string, omitted *unpack.Omissions) error {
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

// SeedVolumes gives the new volumes of an application container what its root has at their mount points, with its owner and mode.
func (r *Runner) SeedVolumes(ctx context.Context, c cluster.Container, root string, volumes []storage.Volume) error {
	for _, v := range volumes {
		if !c.Spec.Application || v.MountPoint == "" {
			continue
		}
		var dir string
		if err := guestfs.Within(root, 0, func(files *guestfs.Root) error {
			dir = files.Resolve(v.MountPoint)
			return nil
		}); err != nil {
			return v.Named(err)
		}
		from := root + dir // nothing runs in it yet
		if dir == "" || !sys.IsDir(from) {
			continue
		}
		to, err := v.Mount(ctx)
		if err != nil {
			return v.Named(err)
		}
		ctx, err := r.copies.Filling(ctx, c, map[string]storage.Volume{to: v})
		if err == nil {
			err = storage.CopyTree(ctx, from, to, storage.Shift{})
		}
		if err != nil {
			return v.Named(fmt.Errorf("copy the image's %s into it: %w", v.MountPoint, err))
		}
	}
	return nil
}

// CheckTemplate is [application.CheckTemplate] for a template on this host.
func (r *Runner) CheckTemplate(ctx context.Context, c cluster.Container) (refusal, err error) {
	if ctx, err = r.copies.Filling(ctx, c, map[string]storage.Volume{"": {}}); err != nil { // it is decompressed into a file
		return nil, err
	}
	return application.CheckTemplate(ctx, c, r.templateFile(c.Digest))
}
