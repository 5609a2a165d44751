package task

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
)

// liveFiles are the container's own: of all volumes, but for those that a backup leaves out or a rebuild keeps.
func (t *taskRun) liveFiles(ctx context.Context) (capture.Files, error) {
	files := capture.Files{Manifest: backup.ManifestOf(t.c), IDBase: t.c.IDBase}
	for _, v := range t.copies.Volumes(t.c) {
		if v.NoBackup && t.c.Task.Kind == cluster.TaskBackup && !t.c.Task.AllVolumes || !v.IsRoot() && t.c.Task.Rebuild != nil {
			continue
		}
		dir, err := v.Mount(ctx)
		if err != nil {
			return files, v.Named(err)
		}
		files.Trees = append(files.Trees, capture.Tree{Name: v.Name, Dir: dir})
	}
	return files, nil
}

func (t *taskRun) copyDir() string { return filepath.Join(t.dir, "copy") }

// capture returns the container's files as of one moment. A running one's are copied to the scratch space in rounds, as a migration copies
// them, and it is frozen only for the last round. With memory, its processes are dumped in that freeze. A stopped one's are read in place,
// unless reflinks can make a snapshot of them. reflinked: they are in copyDir, and all share their blocks.
func (t *taskRun) capture(ctx context.Context, memory bool) (files capture.Files, reflinked bool, err error) {
	if err := t.copies.CheckListed(t.c); err != nil {
		return files, false, err
	}
	if files, err = t.liveFiles(ctx); err != nil {
		return files, false, err
	}
	st, err := t.boxes.Status(ctx, t.c.CTID)
	switch {
	case err != nil:
	case st == libcontainer.Stopped && memory:
		err = sandbox.ErrNotRunning
	case st == libcontainer.Stopped:
		return t.captureStopped(ctx, files)
	case st != libcontainer.Running:
		err = errors.New("the container is frozen")
	case memory:
		err = t.checkDump(ctx, false)
	}
	if err != nil {
		return files, false, err
	}
	m, err := capture.NewMirror(files, t.copyDir(), func(v capture.Tree) (rootsync.Tracker, error) {
		return t.boxes.Track(t.c, v.Dir, t.log.With("ctid", t.c.CTID))
	})
	if err != nil {
		return files, false, err
	}
	defer m.Close()
	if err = m.Converge(ctx, t.Progress); err == nil && memory {
		err = t.dumpAndThaw(ctx, m)
	} else if err == nil {
		t.result.Pause, err = t.WhileFrozen(ctx, t.c, false, func() error { return m.Finish(ctx) })
	}
	if err == nil {
		t.Unlock()
	}
	return m.Files, m.Reflinked, err
}

func (t *taskRun) captureStopped(ctx context.Context, files capture.Files) (capture.Files, bool, error) {
	if t.c.Task.Kind == cluster.TaskBackup || !t.c.Task.Local {
		return files, false, nil
	}
	m, err := capture.NewMirror(files, t.copyDir(), nil)
	if err != nil {
		return files, false, nil // the archive may still fit
	}
	defer m.Close()
	if !m.Reflinked {
		return files, false, nil
	}
	err = m.Finish(ctx)
	return m.Files, true, err
}
