package container

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"golang.org/x/sys/unix"
)

// formerFor is how long the files of an aborted attempt are kept for the next one. They also go at the agent's start.
const formerFor = 15 * time.Minute

// keepFormer takes the files of an aborted attempt out of its staging directory, if the disk has room for them and the next attempt.
func (r *Runtime) keepFormer(a migrate.Attempt) error {
	root, to := stageRoot(r.stageDir(a.Container.CTID, a.ID)), r.formerDir(a.Container.CTID, a.ID)
	if a.Container.Spec.Storage != "" || a.Container.Spec.Layout == cluster.LayoutImage {
		return nil
	}
	if err := os.Remove(root); err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil // it was empty
	}
	var st unix.Statfs_t
	if err := unix.Statfs(r.formerBase(), &st); err != nil {
		return err
	}
	need, free := a.Container.Spec.Resources.DiskBytes, st.Bavail*uint64(st.Bsize)
	if need == 0 {
		need = st.Blocks * uint64(st.Bsize) / 2
	}
	if free < need+need/10 {
		return nil
	}
	if err := os.Rename(root, to); err != nil {
		return err
	}
	time.AfterFunc(formerFor, func() { r.dropFormer(to) })
	return nil
}

func (r *Runtime) dropFormer(dir string) {
	if err := r.roots.Remove(dir); err != nil {
		r.log.Warn("files of an aborted migration stay behind until the agent's next start", "dir", dir, "err", err)
	}
}

// AddFormer implements [migrate.TargetEngine].
func (r *Runtime) AddFormer(ctx context.Context, a migrate.Attempt, l *basis.Library) error {
	dirs, err := filepath.Glob(r.formerDir(a.Container.CTID, "*"))
	for _, dir := range dirs {
		l.OnClose(func() { go r.dropFormer(dir) })
		if aerr := l.AddDir(ctx, dir); !errors.Is(aerr, fs.ErrNotExist) { // else an earlier offer has ended, and it is being removed
			err = errors.Join(err, aerr)
		}
	}
	return err
}
