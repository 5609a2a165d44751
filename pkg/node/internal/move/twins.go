package move

import (
	"context"
	"errors"
	"time"

	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
)

//lint:ignore U1000 it keeps the field unexported
type extension = hidden.Extension

// twinKeeper is the engine's extension for a stand-by restore. Package migrate describes its methods.
type twinKeeper struct{ e *Engine }

var errNoTwins = errors.New("the target has none")

func (k twinKeeper) MakeTwins(ctx context.Context, a migrate.Attempt, dir string, memory *pagestore.Store, taken time.Time) (int, error) {
	defer k.e.copies.Lock(a.Container.CTID)()
	t, err := k.e.prepare(ctx, a, memory)
	if err != nil {
		return 0, err
	}
	defer k.e.beforeFreeze()
	return t.MakeTwins(ctx, dir, memory, taken)
}

func (k twinKeeper) FollowMemory(a migrate.Attempt) {
	defer k.e.copies.Lock(a.Container.CTID)()
	if t, _ := k.e.target(a); t != nil {
		t.FollowMemory()
	}
}

func (k twinKeeper) FreeInodes(a migrate.Attempt) error {
	defer k.e.copies.Lock(a.Container.CTID)()
	if t, _ := k.e.target(a); t != nil && t.HasTwins() {
		return t.FreeInodes()
	}
	return errNoTwins
}

func (k twinKeeper) CompareTwins(a migrate.Attempt, dir string) error {
	defer k.e.copies.Lock(a.Container.CTID)()
	if t, _ := k.e.target(a); t != nil && t.HasTwins() {
		return t.CompareTwins(dir)
	}
	return errNoTwins
}

func (k twinKeeper) UpdateTwins(ctx context.Context, a migrate.Attempt, dir string, begun func()) (spoiled, err error) {
	defer k.e.copies.Lock(a.Container.CTID)()
	t, _ := k.e.target(a)
	if t == nil || !t.HasTwins() {
		return nil, errNoTwins
	}
	if err = t.UpdateTwins(ctx, dir, begun); err == nil {
		return nil, nil
	}
	if ended := k.e.endRestore(a, t); ended != nil || ctx.Err() != nil || !errors.Is(err, checkpoint.ErrSpoiled) {
		return nil, errors.Join(failed("restore", a, classified(ctx, err)), ended)
	}
	return err, nil
}

func (k twinKeeper) DiscardTwins(a migrate.Attempt) error {
	defer k.e.copies.Lock(a.Container.CTID)()
	if t, _ := k.e.target(a); t != nil {
		return k.e.endRestore(a, t)
	}
	return nil
}

// endRestore removes everything of one try, so that another of the same attempt can follow.
func (e *Engine) endRestore(a migrate.Attempt, t *checkpoint.Restorer) error {
	t.End()
	e.setTarget(a, nil)
	return e.boxes.Clean(a.Container.CTID)
}
