package api

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// probeRounds bounds how often a pool's next addresses are probed for one request.
const probeRounds = 8

// probeAddresses has a node ask the network for the addresses that count containers are about to get. It refuses a given address
// that answers, and makes the pools skip the others that do. on is the preferred node. A node that cannot be asked refuses nothing.
// Answers from the yielding MAC addresses do not count: those are of an original that stops before its import starts.
func (s *Server) probeAddresses(ctx context.Context, opKey string, n cluster.Network, count int, on string, yielding ...string) error {
	st := s.store.View()
	if _, repeated := st.Operations().Get(opKey); repeated || len(n.AllAddresses()) == 0 {
		return nil
	}
	if _, ok := prober(st, cluster.DefaultNetwork, on); !ok {
		return nil
	}
	t, err := s.leader()
	if err != nil {
		return err
	}
	var foreign []netip.Addr
	for round := 0; round == 0 || len(foreign) > 0; round++ {
		var probes []placement.Probe
		_, err := t.Allocator.Reserve(ctx, func(tx *placement.Txn) error { // writes nothing, but the marks are for the next creation
			tx.MarkForeign(foreign)
			probes = tx.Probes(n, count)
			return nil
		})
		if err != nil || round == probeRounds {
			return rpcerr.ToStatus(err)
		}
		foreign = nil
		for _, p := range probes {
			found, err := s.probe(ctx, st, p, on, yielding)
			if err != nil {
				return err
			}
			foreign = append(foreign, found...)
		}
	}
	return nil
}

// probe returns the addresses of the pool that answer.
func (s *Server) probe(ctx context.Context, st *store.State, p placement.Probe, on string, yielding []string) (foreign []netip.Addr, err error) {
	network := cmp.Or(p.Network, cluster.DefaultNetwork)
	node, ok := prober(st, network, on)
	if !ok {
		return nil, nil
	}
	answered, err := s.peers.Conns.ProbeAddresses(ctx, node, p.AddressProbe)
	if err != nil {
		slog.Warn("addresses are given out without a probe", "network", network, "node", node.Name, "err", err)
	}
	for _, ip := range p.Addresses {
		mac, ok := answered[ip.String()]
		if ok && slices.Contains(p.Given, ip) {
			if slices.Contains(yielding, mac) {
				continue
			}
			return nil, rpcerr.InUse("ipadd", ip, "it is in use in network %s: %s answers node %s for it; choose another", network, record.ClipText(mac), node.Name)
		}
		if ok {
			foreign = append(foreign, ip)
		}
	}
	return foreign, nil
}

// prober returns an online node that has a network.
func prober(st *store.State, network, preferred string) (cluster.Node, bool) {
	fit := func(n *cluster.Node) bool { return n.State == cluster.NodeOnline && n.Info.Net.Has(network) }
	if n, ok := st.Nodes().Get(preferred); ok && fit(&n) {
		return n, true
	}
	for n := range st.Nodes().Where(fit) {
		return n, true
	}
	return cluster.Node{}, false
}

// probeChange is probeAddresses for a change of parameters. It returns the container as it is before; the zero value if the
// transaction is going to refuse the change anyway.
func (s *Server) probeChange(ctx context.Context, from cluster.Spec, r *vzpb.SetContainerRequest) (cluster.Container, error) {
	c, ok := s.store.View().FindContainer(r.Name)
	if !ok {
		return cluster.Container{}, nil
	}
	spec, err := changedSpec(c, from, r)
	if err != nil || spec.Validate() != nil {
		return cluster.Container{}, nil
	}
	if slices.Equal(spec.Net.AllAddresses(), c.Spec.Net.AllAddresses()) {
		return c, nil
	}
	return c, s.probeAddresses(ctx, r.OpKey, spec.Net, 1, c.Node)
}

// awaitGuestChange waits until a container's node has applied a change of its network parameters, host name or memory limits, so that the
// caller's next command finds them in force, or has found that the guest can read its new user data. The change is stored whatever happens here.
// It warns if the node has not answered.
func (s *Server) awaitGuestChange(ctx context.Context, before cluster.Container, st *store.State, fields []string) (warnings []string, failure error) {
	c, ok := st.Containers().Get(before.CTID)
	awaited := func(p cluster.Param) bool {
		// The node may refuse a limit of memory. It then also refuses a change of files, for which the client waits.
		memory := slices.Contains([]string{cluster.FieldMemory, cluster.FieldUnlimitedMemory, cluster.FieldSwap}, p.Field) &&
			c.DiskBefore == nil && c.AttachmentsBefore == nil
		live := (p.By == cluster.ByNetwork || memory) && c.State == cluster.ContainerRunning
		return (live || p.By == cluster.ByCloudInit) && p.Differs(&c.Spec, &before.Spec) ||
			live && slices.Contains(fields, p.Field) // it may repeat one that has failed
	}
	if !ok || !slices.ContainsFunc(cluster.Params(), awaited) {
		return nil, nil
	}
	if n, _ := st.Nodes().Get(c.Node); !n.Info.Net.Has(cluster.DefaultNetwork) {
		return nil, nil // an older agent applies it at the next start
	}
	answered := false
	s.awaitNodes(ctx, func(t *Term, st *store.State) bool {
		if n, _ := st.Nodes().Get(c.Node); n.State != cluster.NodeOnline {
			return true
		}
		cp, _ := t.Registry.Of(c.Node).Nodes[c.Node].Find(c.CTID)
		if cp.SpecGen < c.SpecGen && cp.Error != "" && cp.ErrorGen == c.SpecGen {
			failure = rpcerr.Refuse("container %s: the change is stored, but node %s could not apply it: %s; correct that and set it again", record.Label(c), c.Node, cp.Error)
		}
		answered = cp.SpecGen >= c.SpecGen || failure != nil
		return answered
	})
	if !answered {
		return []string{fmt.Sprintf("node %s has not confirmed the change; if it cannot apply it, 'show %s' will say why", c.Node, c.CTID)}, nil
	}
	return nil, failure
}

// awaitNodes waits until done, but well within the time that a client waits for an answer.
func (s *Server) awaitNodes(ctx context.Context, done func(*Term, *store.State) bool) {
	ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
	defer cancel()
	for t := s.term.Load(); t != nil && !done(t, s.store.View()); t = s.term.Load() {
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			return
		}
	}
}
