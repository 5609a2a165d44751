package task

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/restic"
)

// How many restics read repositories on one host at a time. Each holds a repository's index in memory.
const (
	maxRestores = 2
	maxQueries  = 2
)

type slots chan struct{}

// reading calls f with a repository when one of the slots is free.
func (r *Runner) reading(ctx context.Context, s slots, name string, f func(*restic.Repository) error) error {
	repo, err := r.repository(name, node.TaskEnv{})
	if err != nil {
		return err
	}
	select {
	case s <- struct{}{}:
		defer func() { <-s }()
		return f(repo)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// StoredBackups implements [node.BackupReader].
func (r *Runner) StoredBackups(ctx context.Context, repository string) (all []cluster.StoredBackup, err error) {
	err = r.reading(ctx, r.queries, repository, func(repo *restic.Repository) (err error) {
		all, err = repo.List(ctx)
		return err
	})
	return all, err
}

// BackupManifest implements [node.BackupReader].
func (r *Runner) BackupManifest(ctx context.Context, b cluster.BackupRef) (m backup.Manifest, err error) {
	err = r.readArchive(ctx, r.queries, b, func(uint64) {}, func(in *backup.Reader) error {
		m = in.Manifest
		return nil
	})
	return m, err
}

func (r *Runner) readArchive(ctx context.Context, s slots, b cluster.BackupRef, progress func(done uint64), read func(*backup.Reader) error) error {
	return r.reading(ctx, s, b.Repository, func(repo *restic.Repository) error {
		return repo.Dump(ctx, b, func(from io.Reader) error {
			in, err := backup.NewReader(&progressReader{Reader: from, tell: progress})
			if err != nil {
				return err
			}
			defer in.Close()
			return read(in)
		})
	})
}

// readStored gives read the files of the task's backup, and warns of all that the container does not get from it.
func (t *taskRun) readStored(ctx context.Context, read func(capture.Source) error) error {
	t.Progress("waiting for restic, or for the node's other restores", 0, 0)
	progress := func(done uint64) { t.Progress("unpacking", done, 0) }
	return t.readArchive(ctx, t.restores, t.c.Task.Source, progress, func(in *backup.Reader) error {
		if in.Manifest.Spec.Privileged != t.c.Spec.Privileged {
			return errors.New("only one of the container and the backup's original is privileged; restore the backup as it was, with --as")
		}
		if t.warnOfGaps(in.Manifest); t.c.Recovering() {
			t.result.Template = in.Manifest.Spec.Template
		}
		from := capture.FromArchive(in)
		from.Skip = func(name string) error {
			for tree := in.Part(backup.VolumeTree(name)); ; {
				if _, err := tree.Next(); err == io.EOF {
					return nil
				} else if err != nil {
					return err
				}
			}
		}
		return read(from)
	})
}

func (t *taskRun) warnOfGaps(m backup.Manifest) {
	if paths := t.c.Task.Exclude.List(); len(paths) > 0 {
		t.warn("the backup was made without " + strings.Join(paths, ", "))
	}
	for _, name := range m.Volumes {
		if _, ok := t.c.Spec.Volume(name); !ok {
			t.warn("the backup's volume " + name + " was left out, since the container has none of this name")
		}
	}
	outcome := "is empty"
	if t.c.Task.Kind != cluster.TaskImport {
		outcome = "stays as it was"
	}
	for _, v := range t.copies.Volumes(t.c)[1:] {
		if !slices.Contains(m.Volumes, v.Name) && !copies.Survives(t.c, v) {
			t.warn("the volume " + v.Name + " is not in the backup, and " + outcome)
		}
	}
}
