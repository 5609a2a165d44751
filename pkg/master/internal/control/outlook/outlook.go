// Package outlook keeps the standing answer to "can I lose any host?": for each node, whether it could be emptied live and whether its
// containers with high availability could fail over. It works on the allocator's mirror, so it holds up no decision.
package outlook

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/turn"
)

const (
	// rest is the least time between two answers, and period the longest while no record changes: the memory in use does.
	rest, period = 2 * time.Second, 15 * time.Second
	// Small is up to how many containers a reader gets an answer that is made for it.
	Small = 1000
	// patience is how long it waits for that.
	patience = 5 * time.Second
	// listed is how many nodes a summary names.
	listed = 5
)

// Controller works the answer out (Run), and looks for blockers (Survey).
type Controller struct {
	Store     *store.Store
	Allocator *placement.Allocator
	Reports   placement.Reports
	Leases    session.Leases
	Voters    func(context.Context) (int, error)
	Spared    func(*store.State, time.Time) map[string]bool // see [ha.Controller.Spared]
	Ask       func(ctx context.Context, n cluster.Node, c cluster.Container) (found cluster.Blockers, warning string, err error)

	working turn.Turn
	latest  atomic.Pointer[Answer]
}

// Answer is never changed.
type Answer struct {
	Checked    time.Time // zero: there is none yet
	Nodes      []cluster.NodeOutlook
	Containers map[string]ha.Outlook // by CTID

	rev store.Rev
}

// Run keeps the answer current, with at most a tenth of a CPU.
func (ctl *Controller) Run(ctx context.Context) error {
	for {
		st, begin := ctl.Store.View(), time.Now()
		if a := ctl.Latest(); a.rev != st.Rev() || begin.Sub(a.Checked) >= period {
			ctl.renew(ctx, st)
		}
		if err := wait.Sleep(ctx, max(rest, 9*time.Since(begin))); err != nil {
			return err
		}
	}
}

// Latest returns at once.
func (ctl *Controller) Latest() *Answer {
	if a := ctl.latest.Load(); a != nil {
		return a
	}
	return &Answer{}
}

// For returns an answer that knows st, if that is quick to make; else the latest.
func (ctl *Controller) For(ctx context.Context, st *store.State) *Answer {
	if st.Containers().Len() <= Small || ctl.Latest().Checked.IsZero() {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		ctl.renew(ctx, st)
	}
	return ctl.Latest()
}

// renew leaves the latest answer as it is if it fails. Callers that wait together share one.
func (ctl *Controller) renew(ctx context.Context, st *store.State) {
	asked := time.Now()
	if ctl.working.LockContext(ctx) != nil {
		return
	}
	defer ctl.working.Unlock()
	if a := ctl.Latest(); a.rev >= st.Rev() && a.Checked.After(asked) {
		return
	}
	if a, err := ctl.evaluate(ctx, ctl.Store.View()); err == nil {
		ctl.latest.Store(a)
	}
}

// Summary is nil if there is no answer.
func (a *Answer) Summary() *cluster.Outlook {
	if a.Checked.IsZero() {
		return nil
	}
	sum := &cluster.Outlook{Checked: a.Checked.UTC(), Nodes: len(a.Nodes)}
	var others []cluster.NodeOutlook
	for _, n := range a.Nodes {
		sum.Unchecked, sum.Fallbacks = sum.Unchecked+n.Evacuation.Unchecked, sum.Fallbacks+n.Evacuation.Fallbacks
		if n.Evacuation.Stuck > 0 {
			sum.NotEmptied++
		}
		if n.Failover.Stuck > 0 {
			sum.NoFailover++
			sum.First = append(sum.First, n)
		} else if n.Evacuation.Stuck > 0 {
			others = append(others, n)
		}
	}
	sum.First = append(sum.First, others...)
	sum.First = sum.First[:min(len(sum.First), listed)]
	return sum
}
