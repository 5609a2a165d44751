// Package rebalance owns the rebalancing plans.
package rebalance

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Mover queues migrations.
type Mover interface {
	Check(*placement.Txn, cluster.Container, migration.Request, time.Time) (cluster.Migration, error)
	Enqueue(*placement.Txn, cluster.Container, migration.Request, time.Time) (cluster.Migration, error)
}

// Controller makes plans (Watch) and carries them out (Execute).
type Controller struct {
	State      func() *store.State
	Changed    func() <-chan struct{} // closed at the next change of records or reports
	Commit     func(context.Context, ...reconcile.Step) error
	Mover      Mover
	Blockers   func(ctx context.Context, n cluster.Node, c cluster.Container) (found cluster.Blockers, warning string, err error)
	Meter      *load.Meter
	Measured   func(load.Snapshot) // passes new load figures to placement
	Since      time.Time           // start of the term
	LoadWindow time.Duration
	Snapshot   func(*store.State, load.Snapshot, func(load.Figures) cluster.Load) scheduler.Snapshot
	Reports    placement.Reports
	Preview    func(context.Context, func(*placement.Txn) error) error
	Room       func(context.Context) map[string][]scheduler.Step // by node: the moves that its failover would wait for

	balance balancer
}

// Assessment is the result of the last check of the balance, and its time.
func (ctl *Controller) Assessment() (balance.Decision, time.Time) { return ctl.balance.said() }
