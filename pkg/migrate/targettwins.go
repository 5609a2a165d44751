package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/twinning"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Steps for tests of faults.
const (
	stepTwins   failpoint.Step = "host.twins-make"
	stepCompare failpoint.Step = "host.twins-compare"
)

// twinKeeper is an optional extension of a target's engine. Twins are processes that are restored from an early dump, and held (R2).
type twinKeeper interface {
	// MakeTwins follows Prepare, and takes dir over. The store is sealed; taken is no later than the reading of the clocks in dir.
	// After an error Prepare has to be repeated.
	MakeTwins(ctx context.Context, a Attempt, dir string, memory *pagestore.Store, taken time.Time) (processes int, err error)
	// FollowMemory gives them the pages that have come.
	FollowMemory(a Attempt)
	// FreeInodes has them close the files that the copy has removed.
	FreeInodes(a Attempt) error
	// CompareTwins tells why they cannot become what dir describes.
	CompareTwins(a Attempt, dir string) error
	// UpdateTwins is Restore for that dump. If they are spoiled, they are gone, and Restore can follow.
	UpdateTwins(ctx context.Context, a Attempt, dir string, begun func()) (spoiled, err error)
	// DiscardTwins kills them, if there are any, and undoes Prepare. That has to be repeated.
	DiscardTwins(a Attempt) error
}

type targetTwins struct {
	stand atomic.Bool
	stale atomic.Bool // see dropImages
	count int         // of processes
	trees []string    // the copy's directories
	made  int         // how often
}

// twinTries is how often twins are made in one attempt. Each time may take [twinning.Limit], which must be less than stallLimit.
const twinTries = 3

// forTwins takes a verified dump, and tells whether it is the last one. Then the store is sealed.
func (r *receiving) forTwins(frame *vzpb.TransferManifest, m *Manifest, arrived time.Time) (final bool, err error) {
	t := r.t
	if frame.Dump == vzpb.TransferDump_TRANSFER_DUMP_FINAL {
		if err = r.withoutTwins(); err == nil && m.Memory {
			_, err = t.memory.seal()
		}
		return true, err
	}
	keeper, ok := optional[twinKeeper](t.cfg.Engine)
	if !ok || !m.Memory {
		return false, errors.New("a dump for twins, which cannot be made here")
	}
	if frame.Dump == vzpb.TransferDump_TRANSFER_DUMP_UPDATE {
		fit := &vzpb.TransferFit{}
		var sealing errgroup.Group
		sealing.Go(func() error { _, err := t.memory.seal(); return err })
		defer func() { err = cmp.Or(err, sealing.Wait()) }()
		if err := failpoint.Do(r.ctx, stepCompare, func() error { return r.compare(keeper) }); err != nil {
			fit.Why = err.Error()
		}
		if err := r.send(&vzpb.TransferReply{Part: &vzpb.TransferReply_Fit{Fit: fit}}); err == nil && fit.Why == "" {
			return true, nil
		} else if err = cmp.Or(sealing.Wait(), t.memory.unseal(), err); err != nil { // another stream may follow
			return false, err
		}
	}
	answer, err := r.standBy(keeper, arrived.Add(-time.Duration(max(frame.AgeNs, 0))))
	if err != nil {
		return false, err
	}
	return false, r.send(&vzpb.TransferReply{Part: &vzpb.TransferReply_Twins{Twins: answer}})
}

func (r *receiving) compare(keeper twinKeeper) error {
	if !r.t.twins.stand.Load() {
		return errors.New("the target has none")
	}
	if r.tree.CheckInodes() != nil {
		if err := cmp.Or(keeper.FreeInodes(r.t.attempt), r.takeInodes()); err != nil {
			return err
		}
	}
	return keeper.CompareTwins(r.t.attempt, r.t.images())
}

// withoutTwins discards them, and has the files take the inode numbers that they have kept in use.
func (r *receiving) withoutTwins() error {
	if !r.t.twins.stand.Load() {
		return nil
	}
	if err := r.t.discardTwins(r.ctx); err != nil || r.final == nil {
		return err
	}
	return r.takeInodes()
}

// takeInodes ends the last round again, for the files that could not get their numbers.
func (r *receiving) takeInodes() error {
	if r.final != nil {
		if err := r.tree.EndRound(r.ctx, r.final); err != nil {
			return err
		}
	}
	return r.tree.CheckInodes()
}

// discardTwins leaves the target as ready for a restore as it was before them, and before their images.
func (t *Target) discardTwins(ctx context.Context) error {
	keeper, ok := optional[twinKeeper](t.cfg.Engine)
	if stand, stale := t.twins.stand.Swap(false), t.twins.stale.Swap(false); !ok || !stand && !stale {
		return nil
	}
	err := keeper.DiscardTwins(t.attempt)
	if err == nil {
		err = t.prepareAgain(ctx)
	}
	t.twins.stale.Store(err != nil)
	return err
}

// dropImages is for a dump that will not be restored. The engine may have begun with it.
func (r *receiving) dropImages() {
	if len(r.files.files) > 0 && isClosed(r.t.armed) {
		r.t.twins.stale.Store(true)
	}
}

func (t *Target) prepareAgain(ctx context.Context) error {
	if err := t.cfg.Engine.Prepare(ctx, t.attempt, t.memory.coming()); err != nil {
		return fmt.Errorf("prepare: %w", err)
	}
	t.expect(ctx)
	return t.fill(ctx)
}

// twinsObstacle is what only the target knows against them; empty: nothing.
func (t *Target) twinsObstacle() string {
	if e, ok := optional[StandbyEngine](t.cfg.Engine); ok && t.attempt.Standby {
		if _, replica := e.Keeper(t.attempt); replica { // the record need not name it
			return twinning.ErrReplica.Error()
		}
	}
	if t.memory.coming().LowMemory() {
		return "the target has no room for two copies of its memory"
	}
	return ""
}

// standBy makes twins from the dump that has come, in the place of former ones. An error ends the attempt.
func (r *receiving) standBy(keeper twinKeeper, taken time.Time) (*vzpb.TransferTwins, error) {
	t, answer := r.t, &vzpb.TransferTwins{}
	defer t.watch.begin(stageTwins)()
	select {
	case <-t.armed:
	case <-r.ctx.Done():
		return nil, r.ctx.Err()
	}
	if t.twins.made++; t.twins.made > twinTries || t.twinsObstacle() != "" {
		if t.twins.made == 1 {
			answer.Why = t.twinsObstacle()
		}
		r.dropImages()
		return answer, errors.Join(r.expectImages(), r.withoutTwins(), t.discardTwins(r.ctx))
	}
	if err := r.withoutTwins(); err != nil {
		return nil, err
	}
	store, err := t.memory.seal()
	if err != nil {
		return nil, err
	}
	limit, cancel := context.WithTimeout(r.ctx, twinning.Limit)
	defer cancel()
	begun := fileClock()
	made, failed := failpoint.Get(limit, stepTwins, func() (int, error) { return keeper.MakeTwins(limit, t.attempt, t.images(), store, taken) })
	if failed != nil {
		t.twins.stale.Store(true) // for the next stream, if this one has ended
		if err := t.afterFailedTwins(r.ctx, keeper, begun, failed); err != nil {
			t.fail(err) // whatever has become of the stream
			return nil, err
		}
	}
	if err := errors.Join(t.memory.unseal(), r.expectImages()); err != nil {
		return nil, err
	}
	if t.twins.stand.Store(failed == nil); failed != nil {
		t.log.Info("no twins are made", "why", failed)
		answer.Why = failed.Error()
		return answer, t.discardTwins(r.ctx)
	}
	answer.Processes, t.twins.count = uint32(made), made
	return answer, nil
}

// afterFailedTwins ends their restore, and makes sure that it has left the copy alone. A restore makes deleted files for a moment, and binds sockets anew.
func (t *Target) afterFailedTwins(ctx context.Context, keeper twinKeeper, begun time.Time, failed error) error {
	if err := keeper.DiscardTwins(t.attempt); err != nil { // nobody may read the store any more
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), twinning.Limit)
	defer cancel()
	for _, tree := range t.twins.trees {
		if err := untouched(ctx, tree, begun); err != nil {
			t.set(func(s *Status) { s.Stats = &cluster.MigrationStats{NoTwins: failed.Error()} })
			return fmt.Errorf("twins could not be made (%w), and their restore may have spoiled the copy: %w; migrate with --standby=false", failed, err)
		}
	}
	return nil
}

// restoreOrUpdate leaves the processes of the last dump held.
func (t *Target) restoreOrUpdate(ctx context.Context, memory *pagestore.Store, begun func()) error {
	if t.twins.stand.Swap(false) {
		keeper, _ := optional[twinKeeper](t.cfg.Engine)
		spoiled, err := failpoint.Get(ctx, failpoint.TargetRestore, func() (error, error) { return keeper.UpdateTwins(ctx, t.attempt, t.images(), begun) })
		if err != nil {
			return err
		}
		stats := &cluster.MigrationStats{Twins: t.twins.count}
		if spoiled != nil {
			t.log.Warn("the processes are restored anew under the freeze", "err", spoiled)
			stats = &cluster.MigrationStats{NoTwins: spoiled.Error()}
		}
		if t.set(func(s *Status) { s.Stats = stats }); spoiled == nil {
			return nil
		}
	}
	return t.cfg.Engine.Restore(ctx, t.attempt, t.images(), memory, begun)
}

// followMemory comes after a round for which the container has run.
func (t *Target) followMemory() {
	if t.twins.stand.Load() {
		keeper, _ := optional[twinKeeper](t.cfg.Engine)
		keeper.FollowMemory(t.attempt)
	}
}
