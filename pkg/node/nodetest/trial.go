package nodetest

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/migrate"
)

var _ migrate.StartProver = (*Runtime)(nil)

// TryStart implements [migrate.StartProver].
func (r *Runtime) TryStart(ctx context.Context, a migrate.Attempt, staged bool) error {
	if staged {
		return r.look(ctx, "TryStartStaged", a)
	}
	return r.look(ctx, "TryStart", a)
}

// CheckNetworks implements [migrate.StartProver].
func (r *Runtime) CheckNetworks(a migrate.Attempt) error {
	return r.look(context.Background(), "CheckNetworks", a)
}

// look is a call that changes nothing, so only the hook hears of it.
func (r *Runtime) look(ctx context.Context, name string, a migrate.Attempt) error {
	if r.Hook == nil {
		return nil
	}
	return r.Hook(ctx, name, a.Container.CTID)
}
