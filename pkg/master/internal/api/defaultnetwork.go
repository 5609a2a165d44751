package api

import (
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// GetDefaultNetwork implements the Cluster service.
func (s *Server) GetDefaultNetwork(ctx context.Context, _ *vzpb.GetDefaultNetworkRequest) (*vzpb.DefaultNetwork, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	return &vzpb.DefaultNetwork{Network: networks.Default(st)}, nil
}

// SetDefaultNetwork implements the Cluster service.
func (s *Server) SetDefaultNetwork(ctx context.Context, r *vzpb.SetDefaultNetworkRequest) (*vzpb.DefaultNetwork, error) {
	if r.Network == "" {
		return nil, rpcerr.Invalid("network", "", "missing", "name a network, or "+cluster.DefaultNetwork+" for the nodes' own bridge")
	}
	st, _, _, err := s.reserve(ctx, "SetDefaultNetwork", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		return cluster.SettingNewContainers, networks.SetDefault(tx.Tx, r.Network, now)
	})
	if err != nil {
		return nil, err
	}
	return &vzpb.DefaultNetwork{Network: networks.Default(st)}, nil
}

// networkDefault chooses the network of a new container's eth0 if its request names none.
type networkDefault func(cluster.Network) cluster.Network

// networkOfNew puts it into [networks.Default], with an address from the pool if it has none. With an address from elsewhere it stays
// on the nodes' bridge, if they have one.
func (s *Server) networkOfNew(n cluster.Network) cluster.Network {
	st := s.store.View()
	def, applies := defaultFor(st, &n)
	foreign := slices.ContainsFunc(n.Addresses, func(a string) bool {
		_, inside := def.SubnetOf(cluster.AddrOf(a))
		if a == cluster.AddressDHCP {
			return !def.AllowSpoofing || def.Driver != cluster.DriverBridged
		}
		return !inside && !cluster.IsAuto(a) && len(def.Subnets) > 0
	})
	if !applies || foreign && hasDefaultBridge(st) {
		return n
	}
	if n.Name = def.Name; len(n.Addresses) == 0 && len(def.Subnets) > 0 {
		n.Addresses = []string{cluster.AddressAuto}
	}
	return n
}

// networkOfCopy leaves a clone or an import on the nodes' bridge, as its original was, unless they have none. It adds no address.
func (s *Server) networkOfCopy(n cluster.Network) cluster.Network {
	st := s.store.View()
	if def, applies := defaultFor(st, &n); applies && (!hasDefaultBridge(st) || slices.ContainsFunc(n.Addresses, cluster.IsAuto)) {
		n.Name = def.Name
	}
	return n
}

// defaultFor returns the network of new containers, and whether n leaves the choice to the cluster. A request that names
// [cluster.DefaultNetwork] does not; it gets the empty name, under which that is stored.
func defaultFor(st *store.State, n *cluster.Network) (def cluster.NetworkDef, applies bool) {
	def, applies = st.Networks().Get(networks.Default(st))
	applies = applies && n.Name == "" && n.Bridge == ""
	if n.Name == cluster.DefaultNetwork {
		n.Name = ""
	}
	return def, applies
}

func hasDefaultBridge(st *store.State) bool {
	for range st.Nodes().Where(func(n *cluster.Node) bool { return n.BootID != "" && n.Info.Net.Host.DefaultBridge != cluster.NoBridge }) {
		return true
	}
	return false
}
