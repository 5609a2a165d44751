package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// DefaultResticDir is the default of [Config.ResticDir].
const DefaultResticDir = "/etc/vzcluster/restic"

type countingWriter struct {
	io.Writer
	n *uint64
}

func (w countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	*w.n += uint64(n)
	return n, err
}

func (t *taskRun) backUp(ctx context.Context) error {
	if t.c.Task.Repository != "" {
		return t.backUpToRepository(ctx)
	}
	out, err := t.Stream(ctx)
	if err != nil {
		return err
	}
	files, err := t.capture(ctx, false)
	if err != nil {
		return err
	}
	return t.pack(ctx, countingWriter{out, &t.result.Bytes}, true, backup.ManifestOf(t.c), files, rootOptions(t.c))
}

func (t *taskRun) backUpToRepository(ctx context.Context) error {
	repo, err := t.repository(t.c.Task.Repository, t.TaskEnv)
	if err != nil {
		return err
	}
	files, err := t.capture(ctx, false)
	if err != nil {
		return err
	}
	m := backup.ManifestOf(t.c)
	made, err := repo.Backup(ctx, t.c, func(out io.Writer) error { // not compressed, so that restic finds what it has already
		return t.pack(ctx, out, false, m, files, rootOptions(t.c))
	})
	if err != nil {
		return err
	}
	t.result.ResticID, t.result.Bytes = made.ID, made.Added
	if t.c.Task.Keep == (cluster.Retention{}) {
		return nil
	}
	// Masters from before store format 5 order no prunes.
	t.Unlock()
	t.removeScratch(t.dir)
	repo.Patience = inlinePatience
	p := cluster.Prune{Free: true, Expiries: []cluster.Expiry{{CTID: t.c.CTID, Created: t.c.Created, Keep: t.c.Task.Keep}}}
	if result := prune(ctx, repo, p, t.TaskEnv); result.Error != "" {
		t.result.Warning = "old backups were not removed: " + result.Error
	}
	return nil
}

// importArchive creates the container from an archive in the place of a template.
func (t *taskRun) importArchive(ctx context.Context) error {
	c := t.c
	return t.createWith(ctx, c, func(root string, omitted *unpack.Omissions) error {
		stream, err := t.Stream(ctx)
		if err != nil {
			return err
		}
		in, err := backup.NewReader(&progressReader{Reader: stream, tell: func(done uint64) { t.Progress("unpacking", done, 0) }})
		if err != nil {
			return err
		}
		defer in.Close()
		disk := c.Spec.Limits().DiskBytes
		opt := tartree.Options{MaxBytes: disk + disk/10, MaxEntries: max(fstree.MaxEntries, c.Spec.DiskInodes), Omitted: omitted} // the limits of a migration
		err = t.extractRoot(ctx, in, root, opt)
		if t.result.Warning = omitted.String(); err != nil || !c.Task.NewIdentity {
			return err
		}
		if err := guestid.Renew(root, hostname(c)); err != nil {
			return fmt.Errorf("give it a new identity: %w", err)
		}
		return nil
	})
}

// extractRoot unpacks an archive into a new root, and gives it the container's names. opt has the limits, besides that of the disk.
func (t *taskRun) extractRoot(ctx context.Context, in *backup.Reader, root string, opt tartree.Options) error {
	disk := t.privateDir() // an image or a quota shows its own size
	if t.c.Spec.Storage != "" {
		disk = root
	}
	room, err := checkRoom(disk, 1)
	if err != nil {
		return err
	}
	opt.Tree, opt.IDBase, opt.MaxBytes = backup.RootTree, t.c.IDBase, min(room, cmp.Or(opt.MaxBytes, room))
	err = tartree.Extract(ctx, in, root, opt)
	tooLarge := errors.Is(err, tartree.ErrTooLarge)
	switch _, full := checkRoom(disk, 1); {
	case tooLarge && opt.MaxBytes == room:
		return fmt.Errorf("the disk is full: its files do not fit into the %d MiB that are free; free some space and try again", room>>20)
	case tooLarge, full == nil && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)):
		return fmt.Errorf("its files do not fit into its --diskspace of %d MiB, or its --diskinodes; give it more", t.c.Spec.Resources.DiskBytes>>20)
	case errors.Is(err, unpack.ErrTooManyEntries):
		return fmt.Errorf("%w; give it more --diskinodes", err)
	case err != nil:
		return err
	}
	return t.updateNames(root, cluster.Container{CTID: in.Manifest.CTID, Spec: in.Manifest.Spec}, t.c)
}
