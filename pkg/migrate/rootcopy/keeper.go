package rootcopy

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Cache stores the [rootsync.Hashes] of a sender's trees between transfers, by the volume's name. Losing them costs only time.
type Cache interface {
	// Load returns nil if there are none.
	Load(volume string) *rootsync.Hashes
	Save(volume string, h *rootsync.Hashes)
}

// Keeper owns trees that outlast a transfer. The sender must have a [Cache].
type Keeper interface {
	// Open returns a receiver of [rootsync.OpenReceiver] for each place. seeds are for trees without a cache.
	Open(ctx context.Context, places []Place, seeds []uint64) (Trees, error)
	// Commit is called when the trees are durable, and are the sender's as of an instant that is not before since.
	Commit(ctx context.Context, trees Trees, since time.Time) error
}

// openKept opens the keeper's trees and lists them. That may take long, so the sender gets a sign each second.
func (t *Taker) openKept(ctx context.Context, places []Place, seeds []uint64, reply func(*vzpb.TransferReply) error) (err error) {
	if len(seeds) != len(places) || reply == nil {
		return errors.New("the source cannot update a replica: upgrade its agent")
	}
	var sending sync.Mutex
	send := func(l *vzpb.TreeListing) error {
		sending.Lock()
		defer sending.Unlock()
		return reply(&vzpb.TransferReply{Part: &vzpb.TransferReply_Listing{Listing: l}})
	}
	var signs sync.WaitGroup
	defer signs.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	signs.Go(func() {
		for wait.Sleep(ctx, time.Second) == nil && send(&vzpb.TreeListing{}) == nil {
			continue
		}
	})
	if t.trees, err = t.Keeper.Open(ctx, places, seeds); err != nil {
		return err
	}
	err = sideBySide(ctx, len(t.trees), func(ctx context.Context, i int) error {
		return about(t.trees[i].Name, t.trees[i].List(ctx, func(l *vzpb.TreeListing) error {
			l.Tree = uint32(i)
			return send(l)
		}))
	})
	if err != nil {
		return errors.Join(err, t.closeTrees())
	}
	return nil
}

// unheard tells whether the sender may lack the listing. Called with mu held.
func (t *Taker) unheard() bool {
	return t.Keeper != nil && !slices.ContainsFunc(t.trees, func(t Tree) bool { return t.Fed() })
}

// Answering is called before the reply after which the sender begins its next round.
func (t *Taker) Answering() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.answered = time.Now()
}

// Commit makes the trees durable after a round that has left them as they were at one instant, and tells the keeper, if there is one.
func (t *Taker) Commit(ctx context.Context) error {
	t.mu.Lock()
	trees, since := t.trees, t.answered
	t.mu.Unlock()
	if trees == nil {
		return errors.New("the transfer is over")
	}
	if err := errors.Join(trees.CheckInodes(), trees.Sync(ctx)); err != nil || t.Keeper == nil {
		return err
	}
	// A commit frees the inode numbers of what was deleted. Entries that have waited for one take it in a round of their own.
	const mostCommits = 4
	for commits := 1; ; commits++ {
		if err := t.Keeper.Commit(ctx, trees, since); err != nil {
			return err
		}
		if err := trees.CheckInodes(); err == nil || commits == mostCommits {
			return err
		}
		for _, tree := range trees {
			if err := errors.Join(tree.EndRound(ctx, tree.Sum().Batches), tree.Sync(ctx)); err != nil {
				return about(tree.Name, err)
			}
		}
	}
}

// Pinned is [rootsync.Receiver.Pinned] for any of the trees.
func (all Trees) Pinned() bool {
	return slices.ContainsFunc(all, func(t Tree) bool { return t.Pinned() })
}

// listed passes a target's listing on, if it has sent one.
func (all senders) listed(ctx context.Context, listing []*vzpb.TreeListing) error {
	for i := 0; i < len(all) && len(listing) > 0; i++ {
		own := slices.DeleteFunc(slices.Clone(listing), func(l *vzpb.TreeListing) bool { return l.Tree != uint32(i) })
		if err := all[i].Listed(ctx, own); err != nil {
			return about(all[i].name, err)
		}
	}
	return nil
}

func (all senders) save(cache Cache) {
	for _, s := range all {
		if h := s.Hashes(context.Background()); h != nil {
			cache.Save(s.name, h)
		}
	}
}
