// Package replicate is the owner's side of a replica: it sends a container's volumes round after round, as a migration does.
package replicate

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// Host is what replication needs of the runtime.
type Host struct {
	Copies *copies.Store
	Boxes  *sandbox.Host
	// WhileFrozen runs f with a container's processes frozen, and returns for how long they were.
	WhileFrozen func(ctx context.Context, c cluster.Container, recurring bool, f func() error) (time.Duration, error)
	Log         *slog.Logger
}

type sender struct {
	Host
	c   cluster.Container
	out *rootcopy.Client
}

// Connect implements [node.Replicator.Replicate].
func (h Host) Connect(ctx context.Context, c cluster.Container, cfg rootcopy.Config) (node.Replication, error) {
	if err := h.Copies.CheckListed(c); err != nil {
		return nil, err
	}
	var trees []rootcopy.Volume
	for _, v := range h.Copies.Volumes(c) {
		tree, err := h.track(ctx, c, v)
		if err != nil {
			for _, t := range trees {
				t.Tracker.Close()
			}
			return nil, v.Named(err)
		}
		trees = append(trees, tree)
	}
	cfg.Root, cfg.Tracker, cfg.KeepInodes, cfg.Volumes = trees[0].Dir, trees[0].Tracker, trees[0].KeepInodes, trees[1:]
	cfg.Streams, cfg.Privileged = 1, c.Spec.Privileged
	out, err := rootcopy.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &sender{h, c, out}, nil
}

func (h Host) track(ctx context.Context, c cluster.Container, v storage.Volume) (tree rootcopy.Volume, err error) {
	tree.Name, tree.KeepInodes = v.Name, v.KeepsInodes()
	if tree.Dir, err = v.Mount(ctx); err == nil {
		tree.Tracker, err = h.Boxes.Track(c, tree.Dir, h.Log.With("ctid", c.CTID))
	}
	return tree, err
}

func (s *sender) Close() error { return s.out.Close() }

func (s *sender) Round(ctx context.Context) (cost cluster.ReplicaRound, err error) {
	start := time.Now()
	if s.out.Broken() != nil {
		err = s.out.Connect(ctx)
	}
	if err == nil {
		err = s.round(ctx, &cost)
	}
	if err != nil {
		s.out.Disconnect()
	}
	cost.Took = time.Since(start)
	return cost, err
}

// round makes passes while the container runs, until one finds nothing or another would not leave less for the freeze.
func (s *sender) round(ctx context.Context, cost *cluster.ReplicaRound) error {
	var passes []migrate.Round
	count := func(sent rootcopy.Sent, err error) error {
		passes = append(passes, migrate.Round{Files: sent.Files, Bytes: sent.Bytes})
		cost.Files, cost.Bytes = cost.Files+sent.Files, cost.Bytes+sent.Bytes
		return err
	}
	if err := failpoint.Do(ctx, failpoint.ReplicaSend, func() error { return count(s.out.Round(ctx, false)) }); err != nil {
		return err
	}
	for len(passes) < 2 || !migrate.Enough(passes) {
		if sent, committed, err := s.out.Confirm(ctx); count(sent, err) != nil || committed {
			return err
		}
	}
	scratch := rootcopy.Scratch{Dir: s.Copies.PrivateDir(), Room: func(bytes uint64) error {
		_, err := storage.CheckRoom(s.Copies.PrivateDir(), bytes)
		return err
	}}
	return count(s.out.Capture(ctx, scratch, func(read func() error) (err error) {
		cost.Pause, err = s.whileStill(ctx, func() error { return failpoint.Do(ctx, failpoint.HostCapture, read) })
		return err
	}))
}

func (s *sender) whileStill(ctx context.Context, f func() error) (time.Duration, error) {
	st, err := s.Boxes.Status(ctx, s.c.CTID)
	switch {
	case err != nil:
		return 0, err
	case st == libcontainer.Stopped:
		return 0, f()
	case st != libcontainer.Running:
		return 0, errors.New("the container is frozen")
	}
	return s.WhileFrozen(ctx, s.c, true, f)
}
