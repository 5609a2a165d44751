package unpack

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// MountError says that an entry could not be written into one of [Options.Mounts].
type MountError struct {
	Point string
	Err   error
}

func (e *MountError) Error() string { return e.Err.Error() }
func (e *MountError) Unwrap() error { return e.Err }

// tree is a directory that is being filled, within its limits.
type tree struct {
	Mount
	writer         *fstree.Writer
	below          func(p *fstree.Path, isDir bool) (*fstree.Path, bool)
	merged         bool
	maxEntries     uint64
	entries, bytes uint64
}

// trees are the root, and then the mounts.
type trees []*tree

func openTrees(ctx context.Context, root string, o Options, write fstree.WriteOptions) (all trees, _ error) {
	for _, m := range append([]Mount{{Dir: root, MaxBytes: o.MaxBytes}}, o.Mounts...) {
		w, err := fstree.NewWriter(ctx, m.Dir, write)
		if err != nil {
			all.close()
			return nil, err
		}
		all = append(all, &tree{Mount: m, writer: w, below: fstree.Below(strings.Trim(m.Point, "/")), merged: o.Merged, maxEntries: o.MaxEntries})
	}
	return all, nil
}

func (all trees) close() {
	for _, t := range all {
		t.writer.Close()
	}
}

func (all trees) finish() (err error) {
	for _, t := range all {
		err = errors.Join(err, t.writer.Finish())
	}
	return err
}

// add writes an entry into the tree that it belongs to. A mount point is both a directory of the root and the top of its volume.
func (all trees) add(ctx context.Context, e *fstree.Entry) error {
	for _, t := range all[1:] {
		p, inside := t.below(e.Path, e.IsDir())
		if !inside {
			continue
		}
		own := *e
		if own.Path = p; e.Link != nil {
			if own.Link, inside = t.below(e.Link, false); !inside || own.Link == nil {
				return fmt.Errorf("it is a hard link to %v, which is outside of the volume at %s", e.Link, t.Point)
			}
		}
		if err := t.add(ctx, &own); err != nil {
			return &MountError{t.Point, err}
		}
		if p != nil {
			return nil
		}
	}
	return all[0].add(ctx, e)
}

func (t *tree) add(ctx context.Context, e *fstree.Entry) error {
	if !e.Removed {
		t.count(e)
	}
	if t.merged && t.check() != nil {
		if err := t.recount(ctx, e); err != nil {
			return err
		}
	}
	if err := t.check(); err != nil {
		return err
	}
	return t.writer.Add(e)
}

func (t *tree) count(e *fstree.Entry) { t.entries, t.bytes = t.entries+1, t.bytes+uint64(e.DataSize()) }

func (t *tree) check() error {
	switch {
	case t.entries > t.maxEntries:
		return fmt.Errorf("%w: more than %d", ErrTooManyEntries, t.maxEntries)
	case t.MaxBytes > 0 && t.bytes > t.MaxBytes:
		return fmt.Errorf("%w of %d bytes", ErrTooLarge, t.MaxBytes)
	}
	return nil
}

// recount forgets the entries that were replaced or removed, and the one that next replaces.
func (t *tree) recount(ctx context.Context, next *fstree.Entry) error {
	if next.IsRegular() {
		if err := t.writer.Add(&fstree.Entry{Path: next.Path, Removed: true}); err != nil {
			return err
		}
	}
	t.entries, t.bytes = 0, 0
	t.count(next)
	return fstree.Walk(ctx, t.Dir, fstree.WalkOptions{}, func(e *fstree.Entry) error {
		t.count(e)
		return nil
	})
}
