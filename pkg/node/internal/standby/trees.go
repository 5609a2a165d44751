package standby

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

func (r *replica) volume(c cluster.Container, name, id string) storage.Volume {
	v, _ := c.Spec.Volume(name)
	return r.copies.Storage.Volume(c, v, r.tree(id), true)
}

func (r *replica) undoLog(id string) string { return r.dir("undo", r.state.Undo+"-"+id) }

// mount returns a tree's directory, and first repairs an image that has failed.
func (r *replica) mount(ctx context.Context, v storage.Volume) (string, error) {
	dir, err := v.Mount(ctx)
	if err == nil && v.IsImage() && storage.Writable(dir) != nil {
		err = r.copies.Storage.Remount(ctx, v.Path)
	}
	return dir, v.Named(err)
}

// choose returns a tree for each of c's volumes. One that cannot take a new layout, size or round gets a successor beside it, and stays until the commit.
func (r *replica) choose(ctx context.Context, c cluster.Container) (map[string]string, error) {
	var old state
	if r.state != nil {
		old = *r.state
	}
	if err := errors.Join(r.makeDirs(), r.sweepTrees(old.Trees)); err != nil {
		return nil, err
	}
	trees, need := map[string]string{}, uint64(0)
	for _, v := range c.Spec.AllVolumes() {
		if v.Storage != "" {
			return nil, errors.New("a container with files on shared storage has no replica")
		}
		id := old.Trees[v.Name]
		if cramped := slices.Contains(r.cramped, id) && r.hasRoom(need+v.Bytes); id != "" && !cramped && r.fits(ctx, r.volume(c, v.Name, id)) {
			trees[v.Name] = id
		} else {
			trees[v.Name], need = rand.Text(), need+v.Bytes
		}
	}
	if err := ctx.Err(); err != nil { // then nothing has fitted
		return nil, err
	}
	if !old.Complete { // a first copy goes on after any interruption
		if err := r.write(state{Container: c, Trees: trees}); err != nil {
			return nil, err
		}
		if err := r.sweepTrees(trees); err != nil {
			return nil, err
		}
	}
	if _, err := storage.CheckRoom(r.path(), need); err != nil && need > 0 {
		return nil, err
	}
	for name, id := range trees {
		if id == old.Trees[name] {
			continue
		}
		v := r.volume(c, name, id)
		if _, err := v.Receive(ctx); err != nil {
			return nil, v.Named(err)
		}
	}
	return trees, durable.SyncDir(r.dir("trees"))
}

// fits brings a tree to its volume's size. A directory has no quota here: the owner's files have to fit as they do there.
func (r *replica) fits(ctx context.Context, v storage.Volume) bool {
	if _, err := r.mount(ctx, v); err != nil || storage.CheckBacking(v.Path) != nil {
		return false
	}
	if v.Layout != cluster.LayoutImage {
		v.Disk.Unlimited, v.Disk.Inodes = true, 0
	}
	return v.Resize(ctx) == nil
}

// rollBack returns all trees to the last commit.
func (r *replica) rollBack(ctx context.Context) error {
	if r.state == nil {
		return nil
	}
	st, logged := *r.state, false
	for name, id := range st.Trees {
		if !sys.Exists(r.undoLog(id)) {
			continue
		}
		if logged = true; !st.Complete { // which the disk has to say too, before the log goes
			continue
		}
		v := r.volume(st.Container, name, id)
		dir, err := r.mount(ctx, v)
		if err != nil {
			return err
		}
		limits := rootsync.Limits{OwnFileSystem: v.IsImage(), Privileged: st.Container.Spec.Privileged}
		undo := func() error { return rootsync.Rollback(ctx, dir, limits, r.undoLog(id)) }
		if err = failpoint.Do(ctx, failpoint.ReplicaRollback, undo); v.IsImage() && writesFail(err) { // ext4 may act on an earlier error only now
			if err = r.copies.Storage.Remount(ctx, v.Path); err == nil {
				err = undo()
			}
		}
		if err != nil {
			return v.Named(err)
		}
		r.log.Info("an incomplete round was rolled back", "ctid", r.ctid, "volume", name)
	}
	if logged {
		if err := r.write(st); err != nil {
			return err
		}
	}
	return r.discardLogs()
}

func (r *replica) discardLogs() error {
	logs, err := names(r.dir("undo"))
	for _, name := range logs {
		if _, id, _ := strings.Cut(name, "-"); sys.IsDir(r.tree(id) + "/.") {
			err = errors.Join(err, rootsync.DiscardUndo(r.tree(id), r.dir("undo", name)))
		} else {
			err = errors.Join(err, os.Remove(r.dir("undo", name)))
		}
	}
	return err
}

// mend is rollBack for a replica whose owner is there to complete it, should that fail.
func (r *replica) mend(ctx context.Context) error {
	full := r.full()
	err := r.rollBack(ctx)
	if err == nil || ctx.Err() != nil || rootsync.NoRoom(err) {
		return err
	}
	if full = cmp.Or(full, r.full()); full != nil { // an image fails in many ways then, which says nothing of its log
		return fmt.Errorf("%w; %w", full, err)
	}
	r.log.Error("a replica is damaged; all its files are compared again", "ctid", r.ctid, "err", err)
	if err := errors.Join(os.RemoveAll(r.hashDir(r.ctid)), r.write(state{Container: r.state.Container, Trees: r.state.Trees})); err != nil {
		return fmt.Errorf("give up a damaged replica: %w", err)
	}
	return r.discardLogs()
}

// writesFail tells the errors of a file system whose device has failed. For an image, that may be a full disk.
func writesFail(err error) bool { return errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS) }

// full returns an error if the node's disk is.
func (r *replica) full() error {
	if _, err := storage.CheckRoom(r.path(), 0); rootsync.NoRoom(err) {
		return err
	}
	return nil
}

func (r *replica) checkImages(trees map[string]string) (err error) {
	for _, id := range trees {
		err = cmp.Or(err, storage.CheckBacking(r.tree(id)))
	}
	return err
}
