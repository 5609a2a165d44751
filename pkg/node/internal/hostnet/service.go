package hostnet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/dnsmasq"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Service has the agent's optional interfaces for networks.
type Service struct {
	cfg      hostconfig.Config
	links    *Links
	copies   *copies.Store
	networks *network.Host
	gateways network.Gateways
	names    *dnsmasq.Servers
	reserved reservation
}

// NewService changes nothing on the host.
func NewService(links *Links, copies *copies.Store) *Service {
	return &Service{cfg: links.cfg, links: links, copies: copies, networks: &links.networks,
		names: dnsmasq.New(filepath.Join(links.cfg.RunDir, "dns"), links.cfg.Nameservers)}
}

func networksFile(c hostconfig.Config) string {
	return filepath.Join(c.DataDir, "lib", "networks.json")
}

// StoredNetworks returns the networks that the agent with this configuration was last told to have.
func StoredNetworks(c hostconfig.Config) (networks []cluster.NodeNetwork) {
	raw, _ := os.ReadFile(networksFile(c))
	_ = json.Unmarshal(raw, &networks) // the agent ignores a missing or damaged file too
	return networks
}

// DefineNetworks implements [node.Networker].
func (s *Service) DefineNetworks(networks []cluster.NodeNetwork) { s.networks.Define(networks) }

// SyncNetworks implements [node.Networker]. The definitions are kept on disk, so that a host has its networks before it hears from a master.
func (s *Service) SyncNetworks(underlay netip.Addr) (cluster.NodeNet, error) {
	file := networksFile(s.cfg)
	stored, _ := os.ReadFile(file) // without it, the leader's next directive has them
	networks, known := s.networks.Defined()
	var errs []error
	if !known && json.Unmarshal(stored, &networks) == nil {
		s.networks.Define(networks)
	} else if raw, err := json.Marshal(networks); err == nil && !bytes.Equal(raw, stored) && len(networks)+len(stored) > 0 {
		errs = append(errs, durable.WriteFile(file, raw, 0o600))
	}
	reserved, err := s.recallReserved()
	errs = append(errs, err)
	status, err := s.networks.Sync(underlay)
	if problems := s.names.Problems(); len(problems) > 0 {
		maps.Copy(problems, status.Host.NoDNS)
		status.Host.NoDNS = problems
	}
	protected, failure := s.protectAll()
	status.AntiSpoofing, errs = reserved.AntiSpoofing && protected, append(errs, failure)
	if slices.ContainsFunc(networks, func(n cluster.NodeNetwork) bool { return n.Driver == cluster.DriverRouted }) {
		for _, ctid := range s.links.Attached() {
			errs = append(errs, s.repairRoutes(ctid))
		}
	}
	return status, errors.Join(append(errs, err)...)
}

// repairRoutes leaves a container alone that an order is being carried out for.
func (s *Service) repairRoutes(ctid string) error {
	unlock, ok := s.copies.TryLock(ctid)
	if !ok {
		return nil
	}
	defer unlock()
	return s.links.ByCTID(ctid).Repair()
}

// ProbeAddresses implements [node.Networker].
func (s *Service) ProbeAddresses(ctx context.Context, p cluster.AddressProbe) (map[string]string, error) {
	if s.cfg.NoAddressProbe {
		return nil, nil
	}
	return s.networks.Probe(ctx, p)
}

// WatchNetworks implements [node.NetworkWatcher].
func (s *Service) WatchNetworks(ctx context.Context, changed func()) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.names.Keep(ctx, changed) })
	s.networks.Watch(ctx, changed)
}

// CheckGateway implements [node.GatewayHost].
func (s *Service) CheckGateway(n cluster.NetworkDef) error { return network.CheckGateway(n) }

// ServeGateway implements [node.GatewayHost].
func (s *Service) ServeGateway(n cluster.NodeNetwork, until time.Duration, connections [][]byte) (lost, err error) {
	if n.ServesDNS() && !hasGatewayAddress(n.NetworkDef) {
		// It stays silent until dnsmasq listens: a resolver repeats a query that is lost, but not one that is refused.
		if lost, err = s.gateways.Serve(s.networks, n, 0, connections); err != nil {
			return lost, err
		}
		s.names.Serve(n)
		_, err = s.gateways.Serve(s.networks, n, until, nil)
		return lost, err
	}
	if lost, err = s.gateways.Serve(s.networks, n, until, connections); err == nil {
		s.names.Serve(n)
	}
	return lost, err
}

// hasGatewayAddress tells whether the host has been set up as the network's gateway.
func hasGatewayAddress(n cluster.NetworkDef) bool {
	br, err := netlink.LinkByName(fmt.Sprint(cluster.NetworkBridgePrefix, n.ID))
	if err != nil {
		return false
	}
	all, err := netlink.AddrList(br, netlink.FAMILY_ALL)
	return err != nil || slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.Scope == unix.RT_SCOPE_UNIVERSE }) // in doubt it is not silenced
}

// RenewGateway implements [node.GatewayHost].
func (s *Service) RenewGateway(id uint64, until time.Duration) error {
	return s.gateways.Renew(id, until)
}

// ResignGateway implements [node.GatewayHost].
func (s *Service) ResignGateway(n cluster.NetworkDef) ([][]byte, error) {
	defer s.names.Stop(n.ID) // when the gateway is silent
	return s.gateways.Resign(s.networks, n)
}

// KeepGatewayRules implements [node.GatewayHost].
func (s *Service) KeepGatewayRules(ctx context.Context) error { return s.gateways.KeepRules(ctx) }

// CountConnections implements [node.GatewayHost].
func (s *Service) CountConnections(n cluster.NetworkDef) (kept, broken int, err error) {
	return network.CountConnections(n)
}

// ProbeNATAddresses implements [node.GatewayHost].
func (s *Service) ProbeNATAddresses(ctx context.Context, n cluster.NetworkDef) (map[string]string, error) {
	if s.cfg.NoAddressProbe {
		return nil, nil
	}
	return s.networks.ProbeNATAddresses(ctx, n)
}
