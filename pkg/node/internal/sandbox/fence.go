package sandbox

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
)

// fence has the guard stop a container that may be started elsewhere, when this host's lease ends.
type fence struct{ base }

func (r fence) setUp(ctx context.Context, b *Box) error {
	if !b.Spec.HA || b.Mode == Trial {
		return nil
	}
	if err := r.Fence(ctx, b.Container); err != nil || b.Mode == Arrive {
		return err
	}
	// From here on the guard kills what the masters have given away; whether they had before, only the context can tell.
	return r.guard.Leased(ctx)
}

func (r fence) tearDown(ctid string) error {
	if !r.guard.Watched(ctid) || r.cgroups.Exists(ctid) { // something may still run
		return nil
	}
	return r.guard.Forget(ctid)
}

// Fence puts a container under guard if it has high availability, and else releases it.
func (h *Host) Fence(ctx context.Context, c cluster.Container) error {
	if !c.Spec.HA {
		if !h.guard.Watched(c.CTID) {
			return nil
		}
		return h.guard.Release(ctx, c.CTID)
	}
	e := guard.Entry{CTID: c.CTID, Cgroup: h.cgroups.OuterFreezer(c.CTID), Storage: h.cfg.Storage[c.Spec.Storage]}
	e.Flat = !h.cgroups.Nested(c)
	if n, ok := h.net.Of(c); ok {
		e.Device, e.MAC, e.Attachment = n[0].Host, n[0].MAC, h.net.File(c.CTID)
	}
	return h.guard.Watch(ctx, e)
}

// Guard is what stops containers that may be started elsewhere when this host's lease ends.
func (h *Host) Guard() *guard.Client { return h.guard }
