package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// diskLost tells whether an error says that a directory's disk is not there or has failed.
func diskLost(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EIO) || errors.Is(err, unix.EUCLEAN)
}

// diskWatch notices that the roots' directory has become another one.
type diskWatch struct {
	mu   sync.Mutex
	seen fs.FileInfo // of a directory in it, which a wipe replaces too; nil before the sweep
}

// followDisk reads a disk that was mounted, unmounted or wiped under the running agent, before any of its copies is reported.
func (r *Runtime) followDisk(ctx context.Context) error {
	r.disk.mu.Lock()
	defer r.disk.mu.Unlock()
	now, err := os.Stat(r.copies.StagingBase())
	if r.disk.seen == nil || os.SameFile(now, r.disk.seen) || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if !sys.Exists(r.copies.PrivateDir()) { // a new one would be in the way of the one that returns
		return r.standby.Recover(ctx)
	}
	r.log.Warn("the roots' directory has become another one; restart the agent, so that it measures that disk", "dir", r.copies.PrivateDir())
	if err := cmp.Or(r.copies.MakeDirs(), r.tasks.FinishSwaps(ctx), r.standby.Recover(ctx)); err != nil {
		return err
	}
	r.disk.seen, err = os.Stat(r.copies.StagingBase())
	return err
}

// makeWay is [copies.Store.MakeWay]. The volumes and snapshots of a missing root are kept.
func (r *Runtime) makeWay(ctid string) error {
	if r.copies.Arriving(ctid) || sys.Exists(r.copies.RootDir(ctid)) {
		return nil
	}
	if err := cmp.Or(r.copies.CheckDisk(), r.standby.KeepLateVolumes(ctid)); err != nil {
		return err
	}
	rec, err := copies.ReadRecord(r.copies.ConfPath(ctid))
	if err != nil || rec.Spec.Spec.AllShared() {
		return r.standby.Displace(ctid, nil)
	}
	snapshots := r.tasks.LocalSnapshots(ctid)
	if err = cmp.Or(r.boxes.Clean(ctid), r.standby.Displace(ctid, &rec)); err == nil && (sys.Exists(snapshots) || sys.Exists(r.copies.VolumeDir(ctid))) {
		err = r.standby.SetAside(context.Background(), rec, snapshots)
	}
	if err != nil {
		return fmt.Errorf("set aside what is left of its earlier copy: %w", err)
	}
	return r.forget(ctid)
}
