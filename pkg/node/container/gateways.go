package container

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

var _ node.GatewayHost = (*Runtime)(nil)

// CheckGateway implements [node.GatewayHost].
func (r *Runtime) CheckGateway(n cluster.NetworkDef) error { return network.CheckGateway(n) }

// ServeGateway implements [node.GatewayHost].
func (r *Runtime) ServeGateway(n cluster.NodeNetwork, until time.Duration, connections [][]byte) (lost, err error) {
	return r.gateways.Serve(&r.networks, n, until, connections)
}

// RenewGateway implements [node.GatewayHost].
func (r *Runtime) RenewGateway(id uint64, until time.Duration) error {
	return r.gateways.Renew(id, until)
}

// ResignGateway implements [node.GatewayHost].
func (r *Runtime) ResignGateway(n cluster.NetworkDef) ([][]byte, error) {
	return r.gateways.Resign(&r.networks, n)
}

// KeepGatewayRules implements [node.GatewayHost].
func (r *Runtime) KeepGatewayRules(ctx context.Context) error { return r.gateways.KeepRules(ctx) }

// CountConnections implements [node.GatewayHost].
func (r *Runtime) CountConnections(n cluster.NetworkDef) (kept, broken int, err error) {
	return network.CountConnections(n)
}

// ProbeNATAddresses implements [node.GatewayHost].
func (r *Runtime) ProbeNATAddresses(ctx context.Context, n cluster.NetworkDef) (map[string]string, error) {
	if r.cfg.NoAddressProbe {
		return nil, nil
	}
	return r.networks.ProbeNATAddresses(ctx, n)
}
