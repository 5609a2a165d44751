package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/move"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
)

// Blockers implements [node.Checker].
func (r *Runtime) Blockers(ctx context.Context, ctid string) (cluster.Blockers, error) {
	rec, ok, err := r.copies.Held(ctid)
	if err != nil || !ok {
		return nil, errors.Join(err, ErrNotRunning)
	}
	if _, st, _, err := r.boxes.Running(ctid); err != nil || st == libcontainer.Stopped { // then no volume is to be mounted
		return nil, cmp.Or(err, ErrNotRunning)
	}
	if rec.Refused != nil { // a migration goes by what was ordered
		rec.Spec.Spec = *rec.Refused
	}
	var ofProcesses, ofFiles cluster.Blockers
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		ofProcesses, err = r.checkpoints.Blockers(ctx, rec.Spec, checkpoint.CheckPatience, false)
		return err
	})
	g.Go(func() error {
		volumes := r.copies.Volumes(rec.Spec)
		for _, v := range volumes {
			more, err := r.fileBlockers(ctx, rec.Spec, v, min(rootCheckTime, filesCheckTime/time.Duration(2*len(volumes))))
			if err != nil {
				return v.Named(err)
			}
			ofFiles = append(ofFiles, more...)
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(ofProcesses, ofFiles, move.Blockers(r.copies, rec.Spec)), nil
}

// rootCheckTime bounds each of the two looks at a volume's files, and filesCheckTime all of them. A migration's first round sees every file, before
// any freeze.
const (
	rootCheckTime  = 2 * time.Second
	filesCheckTime = 8 * time.Second
)

// fileBlockers names a file, or an amount of data, that no other node would take.
func (r *Runtime) fileBlockers(ctx context.Context, c cluster.Container, v storage.Volume, limit time.Duration) (cluster.Blockers, error) {
	if v.Shared() {
		return nil, nil // its files stay where they are
	}
	root, err := v.Mount(ctx)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = fstree.Check(limited, root, tartree.Options{IDBase: c.IDBase}.IDs())
	if found := new(fstree.Error); errors.As(err, &found) {
		return cluster.Blockers{{Code: cluster.BlockerFiles, Reason: v.Named(found).Error(), Remedy: "no kind of migration works until then"}}, nil
	}
	if limited.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	if !v.IsRoot() {
		c.Spec = cluster.Spec{Layout: v.Layout, Resources: cluster.Resources{DiskBytes: v.Bytes}}
		if found, err := outgrown(ctx, c, root, 0, limit); len(found) == 0 {
			return nil, err
		}
		return cluster.Blockers{{Code: cluster.BlockerOverQuota, Reason: fmt.Sprintf("the files of its volume %s take more than its size of %d MiB", v.Name, v.Bytes>>20),
			Remedy: fmt.Sprintf("delete files in it, or grow it with 'set %s --volume %s,size=...'", c.CTID, v.Name)}}, nil
	}
	last, _ := r.Usage(ctx, c.CTID) // zero if it has just stopped
	return outgrown(ctx, c, root, last.DiskBytes, limit)
}

// outgrown measures a root anew, because the last figure can be minutes old. That figure still counts if the walk is cut short.
func outgrown(ctx context.Context, c cluster.Container, root string, last uint64, limit time.Duration) (cluster.Blockers, error) {
	if c.Spec.Layout == cluster.LayoutImage {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	used, err := fstree.MeasureDir(limited, root)
	if limited.Err() != nil {
		used.Bytes, err = max(used.Bytes, last), ctx.Err()
	}
	return c.Outgrown(used.Bytes), err
}
