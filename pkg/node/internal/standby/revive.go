package standby

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Revive turns the kept copy that c names into the container. snapshots is where the container's are to be.
func (s *Store) Revive(ctx context.Context, c cluster.Container, snapshots string) error {
	defer s.copies.Lock(c.CTID)()
	r := s.acquire(c.CTID)
	defer r.release()
	r.endSession()
	stage := s.copies.StageDir(c.CTID, "kept")
	_, err := s.finishMoves(c.CTID)
	if err == nil && !sys.Exists(s.copies.RootDir(c.CTID)) {
		err = r.revive(ctx, c, snapshots, stage)
	}
	if err == nil {
		err = s.copies.RemoveStage(stage)
	}
	return errors.Join(err, s.findKept(ctx))
}

func (r *replica) revive(ctx context.Context, c cluster.Container, snapshots, stage string) error {
	name := cluster.CopyName{CTID: c.CTID, Epoch: c.Replica.Kept.Epoch}
	dir, keptSnapshots := r.keptDirs(name)
	if why := r.describeKept(name).Damage; why != "" {
		return fmt.Errorf("the copy in %s is not whole: %s", dir, why)
	}
	if r.copies.Borrows(c.CTID) {
		return errLent
	}
	if err := errors.Join(r.copies.MakeWay(c.CTID), r.keepReplica(ctx)); err != nil {
		return err
	}
	if err := errors.Join(r.remove(), r.copies.Forget(c.CTID), fstree.RemoveAll(snapshots), os.RemoveAll(r.hashDir(c.CTID))); err != nil {
		return err
	}
	rec := copies.Unapplied(c)
	if was, _ := copies.ReadRecord(copies.StageRecord(dir)); was.Epoch != 0 { // so that the names in its files are brought up to date
		rec.Spec.Spec.Hostname, rec.Spec.Spec.Net = was.Spec.Spec.Hostname, was.Spec.Spec.Net
	}
	if err := r.copies.Record(ctx, rec); err != nil {
		return err
	}
	r.log.Warn("a kept copy becomes the container", "ctid", c.CTID, "epoch", c.Epoch, "dir", dir)
	return failpoint.Do(ctx, failpoint.HostLive, func() error {
		err := r.moveAll(c.CTID, []move{{keptSnapshots, snapshots}, {filepath.Join(dir, "volumes"), r.copies.VolumeDir(c.CTID)},
			{copies.StageRoot(dir), r.copies.RootDir(c.CTID)}, {dir, stage}})
		if err == nil {
			r.copies.Limit(rec.Spec)
		}
		return err
	})
}

// keepReplica makes a kept copy of a complete replica: an owner has none.
func (r *replica) keepReplica(ctx context.Context) error {
	if r.state == nil || !r.state.Complete || !sys.Exists(r.stateFile()) {
		return nil
	}
	if err := r.rollBack(ctx); err != nil {
		return err
	}
	c := r.state.Container
	c.Snapshots, c.Suspended = nil, cluster.Snapshot{}
	dir, err := r.beginKept(copies.RecordOf(c))
	if err != nil {
		return err
	}
	moves := []move{{r.stateFile(), r.dir("kept.json")}}
	for _, v := range c.Spec.Volumes {
		moves = append(moves, move{r.tree(r.state.Trees[v.Name]), filepath.Join(dir, "volumes", v.Name)})
	}
	return r.moveAll(r.ctid, append(moves, move{r.tree(r.state.Trees[""]), copies.StageRoot(dir)}))
}
