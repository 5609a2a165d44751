package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// importArchive creates the container from an archive, or from its original on this node, in the place of a template.
func (t *taskRun) importArchive(ctx context.Context) error {
	c := t.c
	return t.copies.Create(ctx, c, func(volumes []storage.Volume, omitted *unpack.Omissions) error {
		err := t.readImport(ctx, func(from capture.Source) error {
			return t.fillVolumes(ctx, from, func(i int) (string, tartree.Options, error) {
				v := volumes[i]
				o := tartree.Options{MaxBytes: v.Bytes + v.Bytes/10, MaxEntries: fstree.MaxEntries, Omitted: omitted} // the limits of a migration
				if v.IsRoot() {
					o.MaxBytes, o.MaxEntries = c.Spec.TransferLimit(), max(o.MaxEntries, c.Spec.DiskInodes)
				}
				dir, err := v.Mount(ctx)
				return dir, o, err
			})
		})
		if t.result.Warning = omitted.String(); err != nil || !c.Task.NewIdentity {
			return err
		}
		root, err := volumes[0].Mount(ctx)
		if err == nil {
			err = guestid.Renew(root, guestnames.Hostname(c))
		}
		if err != nil {
			return fmt.Errorf("give it a new identity: %w", err)
		}
		return nil
	})
}

// readImport gives read the files of a new container.
func (t *taskRun) readImport(ctx context.Context, read func(capture.Source) error) error {
	stream, err := t.Stream(ctx)
	if err != nil {
		return err
	}
	if t.c.Task.Local {
		if _, err := io.Copy(io.Discard, stream); err != nil { // it ends when the original's files are ready
			return err
		}
		t.Progress("copying files", 0, 0)
		return t.shelf.Use(t.c.Task.From, read)
	}
	in, err := backup.NewReader(&progressReader{Reader: stream, tell: func(done uint64) { t.Progress("unpacking", done, 0) }})
	if err != nil {
		return err
	}
	defer in.Close()
	return read(capture.FromArchive(in))
}

// fillVolumes writes all that a source has, and gives the root the container's names. into returns an empty directory for the container's
// volume with that index, and its limits.
func (t *taskRun) fillVolumes(ctx context.Context, from capture.Source, into func(i int) (string, tartree.Options, error)) error {
	var root string
	volumes := t.copies.Volumes(t.c)
	for _, name := range from.Names() {
		i := slices.IndexFunc(volumes, func(v storage.Volume) bool { return v.Name == name })
		if i < 0 {
			return fmt.Errorf("the copy has a volume %.80q, and the container has none of this name", name)
		}
		dir, opt, err := into(i)
		if err == nil {
			err = t.fillVolume(ctx, from, volumes[i], dir, opt)
		}
		if err != nil {
			return volumes[i].Named(err)
		}
		root = cmp.Or(root, dir)
	}
	return guestnames.Writer{Nameservers: t.cfg.Nameservers}.Update(root, cluster.Container{CTID: from.Manifest.CTID, Spec: from.Manifest.Spec}, t.c)
}

// fillVolume writes one volume. opt has the limits, besides that of the disk.
func (t *taskRun) fillVolume(ctx context.Context, from capture.Source, v storage.Volume, dir string, opt tartree.Options) error {
	disk := v.Home() // an image or a quota shows its own size
	room, err := storage.CheckRoom(disk, 1)
	if err != nil {
		return err
	}
	opt.IDBase, opt.MaxBytes = t.c.IDBase, min(room, cmp.Or(opt.MaxBytes, room))
	err = from.Fill(ctx, v.Name, dir, opt)
	tooLarge := errors.Is(err, tartree.ErrTooLarge)
	_, full := storage.CheckRoom(disk, 1)
	overQuota := tooLarge || full == nil && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT))
	switch {
	case tooLarge && opt.MaxBytes == room:
		return fmt.Errorf("the disk is full: its files do not fit into the %d MiB that are free; free some space and try again", room>>20)
	case overQuota && v.IsRoot():
		return fmt.Errorf("its files do not fit into its --diskspace of %d MiB, or its --diskinodes; give it more", v.Bytes>>20)
	case overQuota:
		return fmt.Errorf("its files do not fit into its size of %d MiB; give it more with --volume", v.Bytes>>20)
	case errors.Is(err, unpack.ErrTooManyEntries) && v.IsRoot():
		return fmt.Errorf("%w; give it more --diskinodes", err)
	}
	return err
}
