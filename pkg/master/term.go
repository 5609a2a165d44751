package master

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/internal/standing"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/api"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/bulk"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/gc"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/lifecycle"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/notify"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/rebalance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/replica"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/schedule"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// lead wires and runs the components of one term. If any of them fails, the master gives up the leadership.
func (m *Master) lead(ctx context.Context, number uint64) error {
	g, ctx := errgroup.WithContext(ctx)
	resigned := make(chan error, 1)
	resign := func(err error) {
		wait.TrySend(resigned, err)
	}
	t, runner := m.newTerm(ctx, number, resign)
	slog.Info("leading", "master", m.cfg.ID, "term", number)
	if err := m.pki.Bootstrap(ctx); err != nil {
		if errors.Is(err, pki.ErrNoAuthority) {
			m.peers.Expel(&RefusedError{Text: err.Error()})
		}
		return fmt.Errorf("the cluster's authority: %w", err)
	}
	if err := m.peers.Register(ctx); err != nil {
		return fmt.Errorf("note the own address: %w", err)
	}
	defer slog.Info("no longer leading", "master", m.cfg.ID, "term", number)
	defer m.peers.Lead(&peers.Leadership{Resign: resign, Probe: t.Registry.Probe})()
	defer m.api.Lead(t)()
	standing.Offer(ctx, func() []cluster.NodeOutlook { return t.Outlook.Latest().Nodes })
	defer standing.Offer(ctx, func() []cluster.NodeOutlook { return nil })

	for _, run := range []func(context.Context) error{t.Hub.Run, t.Provision.Run, t.Rebalance.Watch, t.Rebalance.Execute, t.Outlook.Run, t.Outlook.Survey,
		m.peers.Promote, m.peers.RaiseFormat, m.peers.RecordAddresses} {
		g.Go(func() error { return run(ctx) })
	}
	for name, f := range m.reconcilers(t) {
		g.Go(func() error { return runner.Run(ctx, name, f) })
	}
	migrations := &migration.Controller{Context: ctx, Term: number, Timeouts: m.cfg.Timeouts, Closed: m.cfg.Closed}
	g.Go(func() error { return runner.RunUrgent(ctx, "migrations", migrations.Reconcile) })
	g.Go(func() error { return runner.RunPeriodic(ctx, "garbage", gc.Reconcile) })
	g.Go(func() error { return runner.RunPeriodic(ctx, "rules", t.HA.Mend) })
	g.Go(func() error { return runner.RunPeriodic(ctx, "rolling", t.Maintenance.Rollings) })
	g.Go(func() error { return bulk.Controller{Store: m.store, Self: m.api.Self}.Run(ctx) })
	g.Go(func() error { return notify.Sender{Store: m.store, Seal: m.cfg.Seal}.Run(ctx) })
	g.Go(func() error {
		select {
		case err := <-resigned:
			return err
		case <-ctx.Done():
			return nil
		}
	})
	return g.Wait()
}

// newTerm builds the components that the API calls into.
func (m *Master) newTerm(ctx context.Context, number uint64, resign func(error)) (*api.Term, *reconcile.Runner) {
	cfg := m.cfg
	t := &api.Term{Context: ctx, Number: number, Since: time.Now()}
	t.Hub = session.NewHub(ctx, session.Config{Term: number, Leases: cfg.Leases, LoadWindow: cfg.LoadWindow,
		GossipSetup: m.peers.GossipSetup, NotLeading: m.api.NotLeading}, m.store)
	t.Allocator = placement.New(m.store, t.Registry, cfg.CPUOvercommit)
	t.Allocator.Takeover = cfg.Leases.Takeover()
	runner := &reconcile.Runner{Store: m.store, Registry: t.Registry, Allocator: t.Allocator, Resign: resign}
	t.HA, t.Resign = &ha.Controller{Context: ctx, Term: number, Leases: cfg.Leases, Timeouts: cfg.Timeouts, Voters: m.peers.Voters}, resign
	t.Provision = provision.New(ctx, t.Allocator, t.Registry.Held, cfg.Leases.Period)
	t.Queue = &migration.Queue{Term: number, Timeouts: cfg.Timeouts, Downtime: cfg.Downtime,
		Usage: func(c cluster.Container) *cluster.Usage { return t.Registry.Of(c.Node).UsageOf(c) }}
	t.HA.Move = func(tx *placement.Txn, c cluster.Container, to string, p cluster.Priority, now time.Time) error {
		_, err := t.Queue.Enqueue(tx, c, migration.Request{Target: to, Priority: p, Job: cluster.JobFailover, Throttle: true}, now)
		return err
	}
	t.Outlook = &outlook.Controller{Store: m.store, Allocator: t.Allocator, Reports: t.Registry, Leases: cfg.Leases, Voters: m.peers.Voters,
		Spared: t.HA.Spared, Ask: m.peers.Conns.Blockers}
	t.Rebalance = &rebalance.Controller{State: m.store.View, Changed: t.Registry.Changed, Commit: runner.Commit, Mover: t.Queue,
		Blockers: t.Outlook.Blockers, Reports: t.Registry, Preview: t.Allocator.Preview,
		Room: func(ctx context.Context) map[string][]scheduler.Step {
			return t.Outlook.For(ctx, m.store.View()).Room()
		},
		Meter: &t.Meter, Measured: t.Allocator.Measure, Since: t.Since, LoadWindow: cfg.LoadWindow, Snapshot: t.Allocator.Snapshot}
	t.Maintenance = &maintenance.Controller{Context: ctx, Self: cfg.ID, Preview: t.Allocator.Preview, Balance: t.Rebalance,
		Mover: t.Queue, Masters: m.peers, Usage: t.Queue.Usage, Blockers: t.Outlook.Blockers, SurveyGateway: m.peers.Conns.SurveyGateway}
	return t, runner
}

// reconcilers lists what runs after every change of the records or reports.
func (m *Master) reconcilers(t *api.Term) map[string]reconcile.Func {
	cfg := m.cfg
	observed := &lifecycle.Controller{Term: t.Number, Leases: cfg.Leases, Timeouts: cfg.Timeouts}
	all := map[string]reconcile.Func{
		"liveness":    observed.Nodes,
		"containers":  observed.Containers,
		"adoption":    observed.Adoptions,
		"batches":     t.Provision.Batches,
		"directories": provision.Directories,
		"fail-over":   t.HA.Failovers,
		"retry":       t.HA.Retries,
		"replicas":    (&replica.Controller{}).Reconcile,
		"maintenance": t.Maintenance.Jobs,
		"gateways":    (&networks.Gateways{Leases: cfg.Leases}).Reconcile,
		"backups":     schedule.Backups,
		"outbox":      notify.Outbox{Leases: cfg.Leases}.Reconcile,
		"returns":     lifecycle.Returns,
	}
	if cfg.Gossip != nil {
		all["keyring"] = m.peers.ReconcileKeyring
	}
	return all
}
