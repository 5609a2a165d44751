// Package peers owns the masters' membership, the store format in force, the gossip, and connections to other hosts.
package peers

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Config is what a [Manager] needs of the master's configuration.
type Config struct {
	ID, Advertise, RaftAdvertise string
	Join                         []string
	Identity                     *identity.Identity
	Seal                         identity.SealKey
	Audit                        *audit.Log     // may be nil
	Gossip                       *member.Config // nil: no gossip
	Dial                         Dialer
	URL                          string // of the REST API; empty: none
	OnHost                       bool   // it serves on the host's network, not in a simulated one
}

// Leadership is what the manager may do with this master's current term.
type Leadership struct {
	Resign func(error)
	Probe  func(node string) // asks a node for a report at once
}

// Manager is this master's view of the other masters.
type Manager struct {
	Conns  *Conns
	Gossip *member.List // nil: this master takes no part

	cfg       Config
	log       store.Log
	store     *store.Store
	members   Members // nil: see Members
	guide     *identity.Guide
	told      atomic.Pointer[toldSetup]
	term      atomic.Pointer[Leadership] // nil: not leading
	peaks     peaks
	addresses atomic.Pointer[cluster.AddressSet] // of this host; nil: not known
	diverged  divergence
	expelled  chan *RefusedError
	confirmed atomic.Int64 // when a quorum last confirmed the leadership, as UnixNano
}

// New returns a manager. members is nil if the log is external (etcd).
func New(cfg Config, log store.Log, s *store.Store, members Members) (m *Manager, err error) {
	m = &Manager{cfg: cfg, log: log, store: s, members: members, expelled: make(chan *RefusedError, 1),
		Conns: &Conns{dial: cfg.Dial, id: cfg.Identity}, guide: identity.NewGuide(cfg.Join)}
	if cfg.Gossip != nil {
		m.Gossip, err = m.newGossip(*cfg.Gossip)
	}
	return m, err
}

// Run joins the cluster and keeps the membership until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.join(ctx) })
	g.Go(func() error { return m.watchState(ctx) })
	if m.cfg.OnHost {
		g.Go(func() error {
			m.watchAddresses(ctx)
			return nil
		})
	}
	if m.Gossip != nil {
		g.Go(func() error { return m.Gossip.Run(ctx) })
		g.Go(func() error { return m.followKeyring(ctx) })
	}
	return g.Wait()
}

// Lead marks this master as the leader until end is called.
func (m *Manager) Lead(l *Leadership) (end func()) {
	m.term.Store(l)
	return func() { m.term.CompareAndSwap(l, nil) }
}

// Embedded reports whether the masters keep the log themselves (Raft).
func (m *Manager) Embedded() bool { return m.members != nil }
