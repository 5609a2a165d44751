package fswatch

import (
	"context"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
)

// Unwatched is the [rootsync.Tracker] for where Start fails. It always answers that everything must be looked at, and names the files
// that have to be compared whatever their times say.
type Unwatched struct {
	tree  tree
	users *users
	why   string
}

var _ rootsync.Tracker = (*Unwatched)(nil)

// NewUnwatched opens the tree at root. pids is as for Start, why is Start's error.
func NewUnwatched(root string, pids func() ([]int, error), why error) (*Unwatched, error) {
	t, err := openTree(root)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", root, err)
	}
	return &Unwatched{tree: t, users: newUsers(t, pids), why: why.Error()}, nil
}

// Changed implements [rootsync.Tracker].
func (u *Unwatched) Changed(ctx context.Context) (rootsync.Dirty, error) {
	if err := ctx.Err(); err != nil {
		return rootsync.Dirty{}, err
	}
	used, err := u.users.look(ctx, nil)
	if err != nil {
		return rootsync.Dirty{}, fmt.Errorf("files in use: %w", err)
	}
	d := changes{}.dirty(used, u.tree.dev)
	d.Lost, d.Reason = true, u.why
	return d, nil
}

// Close implements [rootsync.Tracker].
func (u *Unwatched) Close() error {
	u.users.close()
	u.tree.close()
	return nil
}
