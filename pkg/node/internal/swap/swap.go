// Package swap puts new volumes in the place of a container's own: all of them, or none.
//
// The root is moved away first and put in place last, so the container cannot be started with some of each. Every step goes by what is on the
// disk, and so may be repeated after a crash at any point.
package swap

import (
	"context"
	"errors"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Volume has three names on one file system.
type Volume struct {
	Live   string
	Staged string // complete and durable
	Old    string // where Live goes; its directory exists
}

// Set is the root, and then other volumes.
type Set []Volume

// Done tells whether all volumes are the new ones.
func (s Set) Done() bool { return !sys.Exists(s[0].Staged) }

// Untouched tells whether all volumes are the old ones.
func (s Set) Untouched() bool { return !s.Done() && sys.Exists(s[0].Live) }

// Do swaps. After an error it puts the old volumes back, if it can.
func (s Set) Do(ctx context.Context) error {
	if s.Done() {
		return nil
	}
	root := s[0]
	err := failpoint.Do(ctx, failpoint.HostRetire, func() error { return move(root.Live, root.Old) })
	for _, v := range s[1:] {
		if err == nil && sys.Exists(v.Staged) {
			if err = move(v.Live, v.Old); err == nil {
				err = move(v.Staged, v.Live)
			}
		}
	}
	if err == nil {
		err = failpoint.Do(ctx, failpoint.HostLive, func() error { return move(root.Staged, root.Live) })
	}
	if err != nil && !s.Done() {
		err = errors.Join(err, s.Undo())
	}
	return err
}

// Begun tells whether an old volume has been moved away, and is still there.
func (s Set) Begun() bool { return sys.Exists(s[0].Old) }

// Undo puts the old volumes back, after any step of [Set.Do] or of itself.
func (s Set) Undo() error {
	for _, v := range slices.Backward(s) {
		if !sys.Exists(v.Old) {
			continue
		}
		if err := move(v.Live, v.Staged); err != nil {
			return err
		}
		if err := move(v.Old, v.Live); err != nil {
			return err
		}
	}
	return nil
}

// move renames durably, unless that has been done.
func move(from, to string) error {
	if !sys.Exists(from) {
		return nil
	}
	return sys.RenameDurably(from, to)
}
