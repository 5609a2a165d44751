package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
)

// An attempt transfers a list of trees: the root, which is empty if it is not copied, and the volumes that are copied.

// volumes lists those that are transferred beside the root.
func (a Attempt) volumes() []cluster.Volume {
	return slices.DeleteFunc(slices.Clone(a.Container.Spec.Volumes), func(v cluster.Volume) bool { return !a.Copies(v) })
}

// hasAttachments tells whether a side that knows only roots would lose something.
func (a Attempt) hasAttachments() bool {
	s := a.Container.Spec
	return len(s.Volumes)+len(s.Binds)+len(s.Devices) > 0 || a.Storage != nil
}

var errNoVolumes = errors.New("this node's runtime cannot move volumes, bind mounts or devices, or change a container's storage")

// offer is the first thing that a source does.
func (s *Source) offer(ctx context.Context) (err error) {
	if s.attempt.Storage != nil && len(s.attempt.Container.SnapshotFiles()) > 0 {
		return errors.New("snapshots and saved memory cannot change their storage: delete the snapshots, and resume the container")
	}
	if e, ok := optional[VolumeSource](s.cfg.Engine); ok {
		s.withdraw, err = e.Offer(ctx, s.attempt)
	} else if s.attempt.hasAttachments() {
		err = errNoVolumes
	}
	return err
}

// endOffer removes the proofs of shared directories. Those of a former life of the agent are reached by making the offer again.
func (s *Source) endOffer(ctx context.Context) {
	if s.withdraw == nil && len(s.attempt.Container.Spec.Binds) > 0 && ctx.Err() == nil {
		_ = s.offer(ctx) // what is refused has left nothing
	}
	if s.withdraw != nil {
		s.withdraw()
		s.withdraw = func() {}
	}
}

// trees opens the volumes, and begins to track all trees.
func (s *Source) trees(ctx context.Context) (cfg rootcopy.Config, err error) {
	e, _ := optional[VolumeSource](s.cfg.Engine) // offer has seen to it
	for _, v := range s.attempt.volumes() {
		dir, keep, err := e.Volume(ctx, s.attempt, v.Name)
		if err != nil {
			return cfg, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		cfg.Volumes = append(cfg.Volumes, rootcopy.Volume{Name: v.Name, Dir: dir, KeepInodes: keep})
	}
	const untracked = "changes can't be tracked, so each round looks at every file"
	if cfg.Tracker, err = s.cfg.Engine.Track(ctx, s.attempt); err != nil {
		s.log.Info(untracked, "why", err)
	}
	for i, v := range cfg.Volumes {
		if cfg.Volumes[i].Tracker, err = e.TrackVolume(ctx, s.attempt, v.Name); err != nil {
			s.log.Info(untracked, "volume", v.Name, "why", err)
		}
	}
	cfg.Root, cfg.KeepInodes, cfg.Privileged = s.cfg.Engine.Root(s.attempt), s.keepsInodes(), s.attempt.Container.Spec.Privileged
	if e, ok := optional[StandbyEngine](s.cfg.Engine); ok && s.attempt.Standby {
		cfg.Cache = e.HashCache(s.attempt)
	}
	return cfg, nil
}

// reserve has the engine make the trees, and returns what receives them.
func (t *Target) reserve(ctx context.Context) (*rootcopy.Taker, error) {
	e, ok := optional[VolumeTarget](t.cfg.Engine)
	if !ok && t.attempt.hasAttachments() {
		return nil, errNoVolumes
	}
	if len(t.attempt.Container.Spec.Binds) > 0 { // Reserve looks for the source's proofs
		if _, err := t.until(ctx, func(m cluster.Migration) bool { return sourceAt(m, cluster.SourcePrepared) }); err != nil {
			return nil, err
		}
	}
	root, err := t.cfg.Engine.Reserve(ctx, t.attempt)
	if err != nil {
		return nil, err
	}
	var keeper rootcopy.Keeper
	find := t.basis
	if e, ok := optional[StandbyEngine](t.cfg.Engine); ok && t.attempt.Standby {
		if keeper, ok = e.Keeper(t.attempt); ok {
			find = nil
		}
	}
	taker := rootcopy.NewTaker(root, t.limits(""), find)
	taker.Memory, taker.Attachments, taker.Keeper = t.memory.take, t.attempt.hasAttachments(), keeper
	t.twins.trees = []string{root}
	for _, v := range t.attempt.volumes() {
		dir, err := e.StagedVolume(ctx, t.attempt, v.Name)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		t.twins.trees = append(t.twins.trees, dir)
		taker.Volumes = append(taker.Volumes, rootcopy.Place{Name: v.Name, Dir: dir, Limits: t.limits(v.Name)})
	}
	return taker, nil
}

func (t *Target) limits(name string) rootsync.Limits {
	l := Limits(t.attempt.Arrived(), name)
	l.Uncached = t.dropsCache()
	return l
}

// Limits are what a stream may write into a volume: what was reserved, and a tenth more for the other file system's way of keeping it.
func Limits(c cluster.Container, name string) rootsync.Limits {
	v, _ := c.Spec.Volume(name)
	l := rootsync.Limits{
		Bytes: v.Bytes + v.Bytes/10, Inodes: fstree.MaxEntries, OwnFileSystem: v.Layout == cluster.LayoutImage,
		Privileged: c.Spec.Privileged, Volume: !v.IsRoot(),
	}
	if v.IsRoot() {
		l.Bytes, l.Inodes = c.Spec.TransferLimit(), max(l.Inodes, c.Spec.DiskInodes)
	}
	if c.IDBase != 0 {
		l.IDBase, l.IDCount = c.IDBase, cluster.IDRange
	}
	return l
}
