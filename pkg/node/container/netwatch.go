package container

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
)

var _ node.NetworkWatcher = (*Runtime)(nil)

// WatchNetworks implements [node.NetworkWatcher].
func (r *Runtime) WatchNetworks(ctx context.Context, changed func()) { r.networks.Watch(ctx, changed) }

func (c Config) networksFile() string { return filepath.Join(c.DataDir, "lib", "networks.json") }

// StoredNetworks returns the networks that the agent with this configuration was last told to have.
func StoredNetworks(c Config) (networks []cluster.NodeNetwork) {
	raw, _ := os.ReadFile(c.networksFile())
	_ = json.Unmarshal(raw, &networks) // the agent ignores a missing or damaged file too
	return networks
}
