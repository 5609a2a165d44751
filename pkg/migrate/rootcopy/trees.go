package rootcopy

import (
	"context"
	"errors"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Place is where a volume is received.
type Place struct {
	Name   string
	Dir    string
	Limits rootsync.Limits
}

// Tree is one tree at the target. The root has no name.
type Tree struct {
	Name string
	*rootsync.Receiver
}

// Trees are the root and then the volumes. The methods are those of [rootsync.Receiver], for all of them.
type Trees []Tree

func openTrees(places []Place) (all Trees, err error) {
	for _, p := range places {
		r, err := rootsync.NewReceiver(p.Dir, p.Limits)
		if err != nil {
			all.close()
			return nil, about(p.Name, err)
		}
		all = append(all, Tree{p.Name, r})
	}
	return all, nil
}

func (all Trees) close() (err error) {
	for _, t := range all {
		err = errors.Join(err, t.Close())
	}
	return err
}

// Apply applies a batch to the tree that it names.
func (all Trees) Apply(ctx context.Context, b *vzpb.TreeBatch) error {
	if b.Tree >= uint32(len(all)) {
		return all.fail(fmt.Errorf("a batch of tree %d, and there are %d", b.Tree, len(all)))
	}
	t := all[b.Tree]
	err := about(t.Name, t.Apply(ctx, b))
	if err != nil && ctx.Err() == nil {
		return all.fail(err)
	}
	return err
}

// fail ends all waiting: the stream that brought the error ends, and with it what it had of the other trees.
func (all Trees) fail(err error) error {
	for _, t := range all {
		t.Fail(fmt.Errorf("%w", err)) // so the tree that has caused it is the one whose error wraps no other's
	}
	return err
}

// EndRound waits until the whole round is applied.
func (all Trees) EndRound(ctx context.Context, end *vzpb.TransferRoundEnd) error {
	last := append([]uint64{end.Last}, end.Volumes...)
	if len(last) != len(all) {
		return fmt.Errorf("the end of a round of %d trees, and there are %d", len(last), len(all))
	}
	return sideBySide(ctx, len(all), func(ctx context.Context, i int) error { return about(all[i].Name, all[i].EndRound(ctx, last[i])) })
}

// CheckInodes tells of a file that has not got its inode number.
func (all Trees) CheckInodes() error {
	for _, t := range all {
		if err := t.CheckInodes(); err != nil {
			return about(t.Name, err)
		}
	}
	return nil
}

// Sync makes all trees durable.
func (all Trees) Sync(ctx context.Context) error {
	return sideBySide(ctx, len(all), func(ctx context.Context, i int) error { return about(all[i].Name, all[i].Sync(ctx)) })
}

// Sum names what was applied to the root.
func (all Trees) Sum() rootsync.Sum { return all[0].Sum() }

// VolumeSums names what was applied to each volume.
func (all Trees) VolumeSums() map[string]rootsync.Sum {
	sums := map[string]rootsync.Sum{}
	for _, t := range all[1:] {
		sums[t.Name] = t.Sum()
	}
	return sums
}
