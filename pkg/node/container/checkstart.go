package container

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var (
	_ inventory.StartChecker  = records{}
	_ inventory.RoomKeeper    = records{}
	_ inventory.ConsoleReader = records{}
)

func (k records) ReadConsole(ctid, after string, limit int64) (*vzpb.ConsoleLogResponse, error) {
	return k.r.consoles.Read(ctid, after, limit)
}

func (k records) CheckStart(ctx context.Context, c cluster.Container, part vzpb.CheckStartRequest_Part) error {
	r := k.r
	switch part {
	case vzpb.CheckStartRequest_NETWORKS:
		return r.CheckNetworks(migrate.Attempt{Container: c})
	case vzpb.CheckStartRequest_BINDS:
		return r.boxes.CheckBinds(ctx, c)
	case vzpb.CheckStartRequest_APPLICATION:
		refusal, err := r.tasks.CheckTemplate(ctx, c)
		if err != nil {
			r.log.Warn("a template is checked only when it is unpacked", "template", c.Spec.Template, "err", err)
		}
		return refusal
	case vzpb.CheckStartRequest_TRIAL:
		return r.boxes.Try(ctx, c, nil, filepath.Join(r.cfg.DataDir, "lib", "trial-"+c.CTID))
	}
	defer r.copies.Lock(c.CTID)()
	if _, err := r.copies.HeldFor(c); err != nil {
		return err
	}
	root, err := r.copies.Root(c).Mount(ctx)
	if err == nil && !c.IsSuspended() {
		err = sandbox.CheckInit(c, root)
	}
	if err != nil || part == vzpb.CheckStartRequest_INIT {
		return err
	}
	return cmp.Or(copies.CheckIDs(c), r.CheckNetworks(migrate.Attempt{Container: c}), r.boxes.Check(ctx, c, root))
}
