package task

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// snapshot writes its archives, or its tree. They count once the masters list them; otherwise they are pruned.
func (t *taskRun) snapshot(ctx context.Context) error {
	files, reflinked, err := t.capture(ctx, t.c.Task.Memory)
	if err != nil {
		return err
	}
	if t.c.Task.Memory {
		if err := errors.Join(t.packMemory(ctx, nil), os.RemoveAll(t.imagesDir())); err != nil {
			return err
		}
	}
	if reflinked && t.c.Task.Local {
		if err := t.keepTree(ctx, files); !errors.Is(err, unix.EXDEV) {
			return err
		}
	}
	return t.packFile(ctx, cluster.RootFile(t.c.Task.ID), func(out io.Writer) error { return t.packFiles(ctx, out, true, files) }, nil)
}

// keepTree makes the copy itself the snapshot.
func (t *taskRun) keepTree(ctx context.Context, files capture.Files) error {
	dir, err := t.snapshotDir(t.c)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return err
	}
	size, err := files.Seal(ctx, t.copyDir())
	if err == nil {
		err = failpoint.Do(ctx, failpoint.HostArchive, func() error { return sys.RenameDurably(t.copyDir(), filepath.Join(dir, treeName(t.c.Task.ID))) })
	}
	if err == nil {
		t.result.Bytes += size
	}
	return err
}

// readSnapshot gives read the files of a snapshot, which is a tree or an archive.
func (t *taskRun) readSnapshot(snap cluster.Snapshot, read func(capture.Source) error) error {
	dir, err := t.snapshotDir(t.c)
	if err != nil {
		return err
	}
	if files, err := capture.Open(filepath.Join(dir, treeName(snap.ID))); err == nil {
		t.Progress("copying files", 0, 0)
		return read(files.Source())
	}
	progress := func(done, total uint64) { t.Progress("unpacking", done, total) }
	return t.readSnapshotFile(t.c, cluster.RootFile(snap.ID), progress, func(in *backup.Reader) error { return read(capture.FromArchive(in)) })
}
