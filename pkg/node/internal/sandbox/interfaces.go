package sandbox

import (
	"context"
	"errors"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
)

// interfaces are the container's network devices. They get into its namespace as late as possible: see [Host.FinishStart].
type interfaces struct{ base }

func (r interfaces) setUp(ctx context.Context, b *Box) error {
	if err := r.net.Plan(b.Container); err != nil || b.Mode != Arrive {
		return err
	}
	if _, err := r.net.Filter(ctx, b.Container); err != nil {
		return err
	}
	n, _ := r.net.Of(b.Container)
	return errors.Join(n.Check(), n.Prepare())
}

func (r interfaces) update(ctx context.Context, b *Box, old cluster.Container) error {
	if err := r.net.Update(ctx, old, b.Container, b.Init); err != nil {
		return err
	}
	if err := hostName.update(b, old, func() error { return guestnames.SetHostname(b.Init, guestnames.Hostname(b.Container)) }); err != nil {
		return err
	}
	return r.names.Update(r.MountPoint(b.CTID), old, b.Container)
}

func (interfaces) blockers(b *Box, _ *carry.Guest) ([]cluster.Blocker, error) {
	return hostName.blockers(b)
}

func (r interfaces) tearDown(ctid string) error { return r.net.Detach(ctid) }
