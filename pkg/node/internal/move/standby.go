package move

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
)

// HashCache implements [migrate.StandbyEngine].
func (e *Engine) HashCache(a migrate.Attempt) rootcopy.Cache {
	return e.standby.Cache(a.Container.CTID)
}

// Keeper implements [migrate.StandbyEngine].
func (e *Engine) Keeper(a migrate.Attempt) (rootcopy.Keeper, bool) {
	return e.standby.Lent(a.Container.CTID)
}

// Demote implements [migrate.Demoter].
func (e *Engine) Demote(ctx context.Context, a migrate.Attempt, age time.Duration) error {
	var since time.Time
	if age >= 0 {
		since = time.Now().Add(-age)
	}
	return e.end(ctx, a, func(name cluster.CopyName) error {
		return e.lifecycle.Demote(ctx, name, since, a.Container.Replica.Promote)
	})
}

// SetAside implements [migrate.Demoter].
func (e *Engine) SetAside(ctx context.Context, a migrate.Attempt) error {
	return e.end(ctx, a, func(name cluster.CopyName) error { return e.lifecycle.Keep(ctx, name) })
}

// keepStaged sets aside what a committed migration has brought, since the container has gone on from older files. A replica's trees stay that replica.
func (e *Engine) keepStaged(ctx context.Context, a migrate.Attempt) error {
	if _, staged := e.Staged(a); !staged || e.copies.Borrows(a.Container.CTID) {
		return nil
	}
	return e.lifecycle.KeepStaged(ctx, arriving(a), e.staged(a))
}
