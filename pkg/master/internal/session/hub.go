// Package session owns the agents' streams: reports, leases, directives and measured load. All of it lives in the leader's memory.
package session

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Config is what a [Hub] needs of the master and its term.
type Config struct {
	Term        uint64
	Leases      Leases
	LoadWindow  time.Duration
	GossipSetup func() ([]byte, error) // sent with each directive
	NotLeading  func() error           // the error that ends a stream when the term ends
}

// Hub serves the agents' streams during one term.
type Hub struct {
	Registry *Registry
	Meter    load.Meter

	ctx   context.Context
	cfg   Config
	store *store.Store
	check leaderCheck

	reserved reservedCache
	policies policies
	paths    pathCache
}

// NewHub returns the hub of a term that begins now and ends with ctx.
func NewHub(ctx context.Context, cfg Config, s *store.Store) *Hub {
	return &Hub{Registry: newRegistry(time.Now(), cfg.Leases.Silent()/2), Meter: load.Meter{Recent: cfg.LoadWindow},
		ctx: ctx, cfg: cfg, store: s, check: leaderCheck{wanted: make(chan struct{}, 1)}}
}

// Run pushes changes to the streams and confirms the leadership for their leases, until ctx ends or the leadership is lost.
func (h *Hub) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.follow(ctx) })
	g.Go(func() error { return h.checkLeadership(ctx) })
	return g.Wait()
}
