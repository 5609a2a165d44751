package container

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/node"
)

var _ node.NetworkWatcher = (*Runtime)(nil)

// WatchNetworks implements [node.NetworkWatcher].
func (r *Runtime) WatchNetworks(ctx context.Context, changed func()) { r.networks.Watch(ctx, changed) }
