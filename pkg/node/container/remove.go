package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Remove implements [node.Runtime].
func (r *Runtime) Remove(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	return r.remove(ctx, ctid, epoch, false)
}

// Erase implements [node.Runtime].
func (r *Runtime) Erase(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	return r.remove(ctx, ctid, epoch, true)
}

func (r *Runtime) remove(ctx context.Context, ctid string, epoch cluster.Epoch, erase bool) error {
	if err := r.removeRootless(ctid, epoch); err != nil {
		return fmt.Errorf("remove %s: %w", ctid, err)
	}
	return r.end(ctx, ctid, epoch, func(rec Record) (bool, error) {
		if rec.Epoch == 0 { // it may be newer than any other
			return false, copies.ErrNoRecord
		}
		if erase {
			return false, r.copies.Storage.Erase(rec.Spec)
		}
		return false, nil
	})
}

// removeRootless removes what a Create of this epoch, an interrupted Remove or a lost disk has left.
func (r *Runtime) removeRootless(ctid string, epoch cluster.Epoch) error {
	defer r.copies.Lock(ctid)()
	if _, err := os.Lstat(r.copies.RootDir(ctid)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	stage, retired := r.copies.StageDir(ctid, copies.CreateAttempt), r.copies.RetiredDir(ctid, epoch)
	explained := r.copies.Arriving(ctid) || sys.Exists(retired)
	if half, err := copies.ReadRecord(copies.StageRecord(stage)); err == nil && half.Epoch == epoch {
		if err := r.copies.RemoveStage(stage); err != nil {
			return err
		}
	}
	rec, err := copies.ReadRecord(r.copies.ConfPath(ctid))
	if err == nil && rec.Epoch == epoch && !explained {
		err = cmp.Or(r.boxes.Clean(ctid), r.standby.Displace(ctid, &rec))
	}
	if err == nil && rec.Epoch == epoch {
		err = r.forget(ctid)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, r.copies.Storage.Remove(retired))
}

// end kills a copy and removes it. In between, dispose may take its volumes away, and tells whether it has.
func (r *Runtime) end(ctx context.Context, ctid string, epoch cluster.Epoch, dispose func(Record) (taken bool, err error)) (err error) {
	defer r.copies.Lock(ctid)()
	defer func() {
		if err != nil {
			err = fmt.Errorf("remove %s: %w", ctid, err)
		}
	}()
	rec, ok, err := r.copies.Held(ctid)
	if errors.Is(err, copies.ErrNoRecord) && epoch == 0 {
		rec, ok, err = copies.RecordOf(cluster.Container{CTID: ctid}), true, nil
	}
	if err != nil {
		return err
	}
	if !ok || rec.Epoch != epoch {
		return nil
	}
	if err := failpoint.Do(ctx, failpoint.HostKill, func() error { return r.boxes.Clean(ctid) }); err != nil {
		return err
	}
	if err := r.copies.CheckUnmounted(rec.Spec); err != nil {
		return err
	}
	rec.Spec.Epoch = epoch
	if taken, err := dispose(rec); err != nil {
		return err
	} else if taken {
		return r.forget(ctid)
	}
	retired, err := failpoint.Get(ctx, failpoint.HostRetire, func() (string, error) { return r.copies.Retire(ctid, epoch) })
	if err != nil {
		return err
	}
	if err := r.forget(ctid); err != nil {
		return err
	}
	r.log.Info("container removed", "ctid", ctid, "epoch", epoch)
	return r.copies.Storage.Remove(retired)
}

// forget removes all else that the host has of a copy, after its root is gone.
func (r *Runtime) forget(ctid string) error {
	r.meters.Forget(ctid)
	r.stoppedMeters.Delete(ctid)
	err := errors.Join(os.RemoveAll(filepath.Dir(r.consoles.LogFile(ctid))), lazypages.Forget(r.boxes.MemoryRecord(ctid)),
		sys.RemoveIfThere(r.boxes.StatusFile(ctid)), r.tasks.Forget(ctid), r.standby.ForgetHashes(ctid))
	if err != nil {
		return err
	}
	return r.copies.Forget(ctid)
}
