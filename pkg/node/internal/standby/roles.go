package standby

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Promote turns the replica into the container. Its record has the parameters of the last round, so that later changes are applied as usual.
func (s *Store) Promote(ctx context.Context, c cluster.Container) error {
	defer s.copies.Lock(c.CTID)()
	r := s.acquire(c.CTID)
	defer r.release()
	r.endSession()
	begun, err := s.finishMoves(c.CTID)
	if !begun && !sys.Exists(s.copies.RootDir(c.CTID)) {
		err = r.promote(ctx, c)
	}
	if err != nil {
		return err
	}
	s.copies.Limit(c)
	return r.remove()
}

func (r *replica) promote(ctx context.Context, c cluster.Container) error {
	switch {
	case r.state == nil || !r.state.Complete:
		return errors.New("this node has no complete replica of it")
	case r.state.Damage != "" && !c.Replica.Damaged:
		return fmt.Errorf("its replica may be damaged: %s; after 'stop %s', 'failover %[2]s --from replica' takes it as it is", r.state.Damage, c.CTID)
	case r.copies.Borrows(c.CTID):
		return errLent
	}
	if err := r.checkImages(r.state.Trees); err != nil {
		return fmt.Errorf("%w; save what you need from %s, and reboot this host", err, r.dir("trees"))
	}
	if err := r.copies.MakeWay(c.CTID); err != nil {
		return err
	}
	if err := errors.Join(r.rollBack(ctx), r.copies.Forget(c.CTID)); err != nil {
		return err
	}
	moves := []move{{r.stateFile(), r.dir("promoted.json")}}
	for _, v := range slices.Backward(r.copies.Volumes(c)) {
		id, had := r.state.Trees[v.Name]
		if !had {
			id = rand.Text()
			if err := errors.Join(copies.CreateFor(ctx, c, r.volume(c, v.Name, id)), sys.SyncFS(r.tree(id))); err != nil {
				return err
			}
		} else if !sys.Exists(r.tree(id)) {
			return v.Named(errors.New("the replica's files are missing"))
		}
		moves = append(moves, move{r.tree(id), v.Path})
	}
	then := c
	then.Spec, then.SpecGen = r.state.Container.Spec, min(r.state.Container.SpecGen, c.SpecGen)
	if err := r.copies.Record(ctx, copies.RecordOf(then)); err != nil {
		return err
	}
	r.log.Warn("a replica becomes the container", "ctid", c.CTID, "epoch", c.Epoch, "age", r.age(r.state.Instant))
	return failpoint.Do(ctx, failpoint.HostLive, func() error { return r.moveAll(c.CTID, moves) })
}

// Demote makes a replica of a copy in which nothing has run since a time. If ok is false it cannot be one, and is as it was. The caller has its lock.
// One that is needed for a promotion is taken as it is.
func (s *Store) Demote(ctx context.Context, c cluster.Container, since time.Time, needed bool) (ok bool, err error) {
	r := s.acquire(c.CTID)
	defer r.release()
	begun, err := s.finishMoves(c.CTID)
	if !begun {
		err = r.demote(ctx, c, s.instantOf(since), needed)
	}
	switch {
	case err == nil:
		return true, r.load(context.WithoutCancel(ctx))
	case needed || ctx.Err() != nil || sys.Exists(s.movesFile(c.CTID)) || !sys.Exists(s.copies.RootDir(c.CTID)):
		return false, err
	}
	s.log.Warn("the previous copy cannot be a replica", "ctid", c.CTID, "err", err)
	return false, r.remove()
}

func (r *replica) demote(ctx context.Context, c cluster.Container, at instant, needed bool) error {
	if err := errors.Join(r.remove(), r.makeDirs()); err != nil {
		return err
	}
	st := state{Container: c, Trees: map[string]string{}, Complete: true, Instant: at, Undo: rand.Text()}
	moves, hashes := []move{{r.dir("demoted.json"), r.stateFile()}}, map[string]*rootsync.Hashes{}
	for _, v := range slices.Backward(r.copies.Volumes(c)) {
		if err := settle(ctx, v); err != nil && !needed {
			return v.Named(err)
		}
		st.Trees[v.Name], hashes[v.Name] = rand.Text(), r.loadHashes(c.CTID, v.Name, false)
		moves = append(moves, move{v.Path, r.tree(st.Trees[v.Name])})
	}
	if err := os.RemoveAll(r.hashDir(c.CTID)); err != nil {
		return err
	}
	for name, h := range hashes {
		if h != nil {
			r.saveHashes(c.CTID, name, h, true)
		}
	}
	if err := errors.Join(sys.SyncFS(r.path()), sys.WriteJSON(moves[0].From, st)); err != nil {
		return err
	}
	return r.moveAll(c.CTID, moves)
}

// settle makes a volume durable, and refuses one that cannot be updated in place.
func settle(ctx context.Context, v storage.Volume) error {
	if v.Shared() {
		return errors.New("it is on shared storage")
	}
	dir, err := v.Mount(ctx)
	if err != nil {
		return err
	}
	root, err := fstree.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	var top, st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(storage.Writable(dir), unix.Syncfs(root), unix.Fstat(root, &top), unix.Fstatfs(root, &fs)); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	if fs.Type != unix.BTRFS_SUPER_MAGIC {
		return nil
	}
	return fstree.Traverse(ctx, root, func(dir int, p *fstree.Path) (bool, error) {
		err := unix.Fstatat(dir, p.Name(), &st, unix.AT_SYMLINK_NOFOLLOW)
		if err == nil && st.Dev != top.Dev {
			err = rootsync.ErrSubvolume
		}
		return st.Mode&unix.S_IFMT == unix.S_IFDIR, err
	}, nil)
}
