package sim

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// overlayName is the one network of a world with [Topology.Overlay].
const overlayName = "net"

// overlay is what the kernels hold of that network's gateway. Like the real gate, a deadline needs no agent.
type overlay struct {
	w *World

	mu    sync.Mutex
	gates map[*machine]*gate
	made  int    // connections
	unfit string // the machine that cannot be the gateway

	evacuateFor time.Duration // at a shutdown, for agents that start from now on
}

// gate is a gateway that is set up on a machine.
type gate struct {
	until       time.Duration // by its boot clock
	connections [][]byte
}

// answering lists the machines that answer at this instant. Called with mu held.
func (o *overlay) answering() (names []string) {
	for _, m := range o.w.allMachines() {
		if g := o.gates[m]; g != nil && m.bootClock() < g.until {
			names = append(names, m.name)
		}
	}
	return names
}

// gateway names the machine that answers now, with its connections; empty if none does.
func (o *overlay) gateway() (name string, connections int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range o.answering() {
		return name, len(o.gates[o.w.machine(name)].connections)
	}
	return "", 0
}

// open moves a deadline. Only this can make a second gateway answer, so that is noticed at the very instant. Called with mu held.
func (o *overlay) open(m *machine, until time.Duration) {
	before := o.answering()
	o.gates[m].until = until
	now := o.answering()
	if len(now) > 1 {
		o.w.broken("two gateways answer: %v", now)
	}
	if !slices.Contains(before, m.name) && slices.Contains(now, m.name) {
		o.w.events.add("%s: answers as the gateway", m.name)
	}
}

// connect adds a connection to the gateway that answers.
func (o *overlay) connect() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range o.answering() {
		g := o.gates[o.w.machine(name)]
		o.made++
		g.connections = append(g.connections, fmt.Append(nil, o.made))
		return nil
	}
	return errors.New("no gateway answers")
}

func (o *overlay) powerOff(m *machine) {
	if o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.gates, m)
	}
}

// inOrder checks that the gateway is what its record says, and that nothing of another is left.
func (o *overlay) inOrder() error {
	if o == nil {
		return nil
	}
	def, ok := o.w.records.View().Networks().Get(overlayName)
	o.mu.Lock()
	defer o.mu.Unlock()
	if ok && (!slices.Equal(o.answering(), []string{def.GatewayNode}) || len(o.gates) != 1 || !def.Role.Serving || len(def.Role.Former) > 0) {
		return fmt.Errorf("%v answer, of %d that are set up, and the record says %s %+v", o.answering(), len(o.gates), def.GatewayNode, def.Role)
	}
	return nil
}

// create makes the network, with its gateway on n1.
func (o *overlay) create() error {
	r := &vzpb.CreateNetworkRequest{OpKey: o.w.client.key(), Name: overlayName,
		Json: []byte(`{"driver":"vxlan","subnets":[{"prefix":"10.50.0.0/24"}],"nat":true,"nat_addresses":["192.0.2.200"],"gateway_node":"n1"}`)}
	return o.w.client.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		_, err := api.CreateNetwork(ctx, r)
		return err
	})
}

func (c *client) setGateway(to string, force bool) error {
	r := &vzpb.SetNetworkRequest{OpKey: c.key(), Name: overlayName, GatewayNode: to, Force: force}
	return c.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		_, err := api.SetNetwork(ctx, r)
		return err
	})
}

// terminate ends a machine's agent in order, as SIGTERM does, and with host the machine too.
func (w *World) terminate(m *machine, host bool) {
	p, stop := m.proc(), m.stopper()
	if p.isDead() || p.isPaused() {
		return
	}
	m.mu.Lock()
	m.shutsDown = host
	m.mu.Unlock()
	stop()
	switch {
	case p.isDead(): // something else has ended it meanwhile
	case host:
		w.powerOff(m)
	default:
		w.kill(m)
	}
}

func (m *machine) shuttingDown() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shutsDown
}

// overlayEngine is an engine whose host can be a gateway.
type overlayEngine struct {
	*engine
	networks []cluster.NodeNetwork // guarded by the machine's mu
}

var _ interface {
	node.Networker
	node.GatewayHost
} = (*overlayEngine)(nil)

func (e *overlayEngine) underlay() netip.Addr {
	return netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + slices.Index(e.m.w.allMachines(), e.m))})
}

// Info implements [node.Runtime].
func (e *overlayEngine) Info(ctx context.Context) (cluster.NodeInfo, error) {
	info, err := e.engine.Info(ctx)
	info.Net.Underlay = e.underlay()
	return info, err
}

// Shutdown lets the agent take part in its host's shutdown. The containers end with the power.
func (e *overlayEngine) Shutdown(context.Context, string) error { return nil }

// DefineNetworks implements [node.Networker].
func (e *overlayEngine) DefineNetworks(networks []cluster.NodeNetwork) {
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	e.networks = networks
}

// SyncNetworks implements [node.Networker].
func (e *overlayEngine) SyncNetworks(netip.Addr) (cluster.NodeNet, error) {
	net := cluster.NodeNet{Networks: []string{cluster.DefaultNetwork}, Underlay: e.underlay(), MTU: 1500}
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	for _, n := range e.networks {
		net.Networks = append(net.Networks, n.Name)
	}
	return net, nil
}

// ProbeAddresses implements [node.Networker]: a gateway that the host reaches answers for whatever is asked.
func (e *overlayEngine) ProbeAddresses(_ context.Context, p cluster.AddressProbe) (map[string]string, error) {
	if name, _ := e.m.w.overlay.gateway(); name != "" && !e.m.w.net.isCut(name, e.m.name) && !e.m.w.net.isCut(e.m.name, name) {
		return map[string]string{p.Addresses[0].String(): name}, nil
	}
	return nil, nil
}

// change is one call that changes the kernel. It takes its time, in which the agent may be paused or killed.
func (e *overlayEngine) change(what string, f func(o *overlay)) error {
	err := e.pass(context.Background(), what)
	if o := e.m.w.overlay; err == nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		f(o)
	}
	return err
}

// ServeGateway implements [node.GatewayHost].
func (e *overlayEngine) ServeGateway(_ cluster.NodeNetwork, until time.Duration, connections [][]byte) (lost, err error) {
	return nil, e.change("gateway.serve", func(o *overlay) {
		if o.gates[e.m] == nil {
			o.gates[e.m] = &gate{connections: slices.Clone(connections)}
		}
		o.open(e.m, until)
	})
}

// RenewGateway implements [node.GatewayHost].
func (e *overlayEngine) RenewGateway(_ uint64, until time.Duration) error {
	return e.change("gateway.renew", func(o *overlay) { o.open(e.m, until) })
}

// ResignGateway implements [node.GatewayHost].
func (e *overlayEngine) ResignGateway(cluster.NetworkDef) (connections [][]byte, err error) {
	err = e.change("gateway.resign", func(o *overlay) {
		if g := o.gates[e.m]; g != nil {
			connections = append([][]byte{}, g.connections...)
			delete(o.gates, e.m)
			o.w.events.add("%s: resigns as the gateway", e.m.name)
		}
	})
	return connections, err
}

// CountConnections implements [node.GatewayHost].
func (e *overlayEngine) CountConnections(cluster.NetworkDef) (kept, broken int, err error) {
	_, kept = e.m.w.overlay.gateway()
	return kept, 0, nil
}

// CheckGateway implements [node.GatewayHost].
func (e *overlayEngine) CheckGateway(cluster.NetworkDef) error {
	o := e.m.w.overlay
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.unfit == e.m.name {
		return errors.New("its LAN is gone")
	}
	return nil
}

// KeepGatewayRules implements [node.GatewayHost].
func (*overlayEngine) KeepGatewayRules(context.Context) error { return nil }

// ProbeNATAddresses implements [node.GatewayHost].
func (*overlayEngine) ProbeNATAddresses(context.Context, cluster.NetworkDef) (map[string]string, error) {
	return nil, nil
}
