package task

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/application"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// rebuild is a rollback to a new root. The container runs on until that is complete. The old one is saved with what the shutdown has written.
func (t *taskRun) rebuild(ctx context.Context) error {
	to, next := t.c.Task.Rebuild, t.c
	next.Spec.Template, next.Digest, next.Image = to.Template, to.Digest, to.Image
	tar := t.templateFile(to.Digest)
	if !sys.Exists(tar) {
		return fmt.Errorf("the template %s could not be fetched; see the agent's log, and whether its disk is full", to.Template)
	}
	if err := t.refuseDataLoss(ctx); err != nil {
		return err
	}
	fill := func(ctx context.Context, _, root string, _ tartree.Options) error {
		var omitted unpack.Omissions
		if err := os.Lchown(root, int(next.IDBase), int(next.IDBase)); err != nil { // an image need not have an entry for it
			return err
		}
		if err := t.FillRoot(ctx, next, tar, root, &omitted); err != nil {
			return err
		}
		t.warn(omitted.String())
		return sandbox.CheckInit(next, root)
	}
	return t.replaceFiles(ctx, func(read func(capture.Source) error) error {
		t.Progress("unpacking the template", 0, 0)
		if err := read(capture.Source{Manifest: backup.ManifestOf(t.c), Fill: fill}); err != nil {
			return err
		}
		if err := t.shutDown(ctx); err != nil {
			return err
		}
		if err := t.refuseDataLoss(ctx); err != nil { // a program may save only as it ends
			return err
		}
		return t.snapshot(ctx)
	})
}

// refuseDataLoss finds data that the new root would lack.
func (t *taskRun) refuseDataLoss(ctx context.Context) error {
	if to := t.c.Task.Rebuild; !t.c.Spec.Application || !t.c.Task.Undo && (to == nil || to.Force) {
		return nil
	}
	root, err := t.copies.Root(t.c).Mount(ctx)
	if err != nil {
		return err
	}
	dir, err := application.DataInRoot(t.c.Spec, root)
	if dir != "" {
		return fmt.Errorf("its image keeps data in %.200q, which has files and is on no volume; move them to a volume and mount that there, or give --force to go on without them", dir)
	} else if err == nil {
		dir, err = application.HiddenData(ctx, t.c.Spec, root)
	}
	if dir != "" {
		return fmt.Errorf("its image keeps data in %.200q, where a mount hides files that were written to the root; "+
			"mount it elsewhere and move them to it, or give --force to go on without them", dir)
	} else if err != nil {
		return fmt.Errorf("it is not known whether its root has data: %w, or give --force to go on without them", err)
	}
	return nil
}

// shutdownPatience is how long a container has to shut down before its root is replaced.
const shutdownPatience = 90 * time.Second

// shutDown asks the processes to end, and kills whatever is left.
func (t *taskRun) shutDown(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t.Progress("shutting it down", 0, 0)
	if _, st, pid, err := t.boxes.Running(t.c.CTID); err == nil && st == libcontainer.Running {
		c := t.c
		c.StopTimeout = shutdownPatience
		warning, _ := t.boxes.AskToHalt(context.WithoutCancel(ctx), c, pid)
		t.warn(strings.Replace(warning, "give a longer --stop-timeout", "next time stop it first, with a longer --stop-timeout", 1))
	}
	defer t.copies.Lock(t.c.CTID)()
	return t.clean(t.c.CTID)
}
