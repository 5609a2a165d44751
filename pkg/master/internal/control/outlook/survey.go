package outlook

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// The pace of the survey: each surveyPeriod one container on each of up to surveyNodes nodes.
const (
	surveyPeriod = 30 * time.Second
	surveyNodes  = 64
	checksAtOnce = 4
	// settled is how long a container's record must have been as it is.
	settled = 5 * time.Minute
	// How long a check holds, if it has found no blocker, and if it has.
	clearFor, blockedFor = time.Hour, 10 * time.Minute
)

// Blockers asks a container's node, and remembers the answer for the outlook. All checks go through it.
func (ctl *Controller) Blockers(ctx context.Context, n cluster.Node, c cluster.Container) (found cluster.Blockers, warning string, err error) {
	if found, warning, err = ctl.Ask(ctx, n, c); err == nil {
		ctl.Allocator.NoteCheck(c, found)
	}
	return found, warning, err
}

// Survey checks the running containers, slowly and again and again.
func (ctl *Controller) Survey(ctx context.Context) error {
	tried := map[string]time.Time{} // by CTID: a check that says nothing must not keep the node's others from theirs
	for next := 0; ; {
		if err := wait.Sleep(ctx, surveyPeriod); err != nil {
			return err
		}
		st, now := ctl.Store.View(), time.Now()
		for ctid, at := range tried {
			if now.Sub(at) >= blockedFor {
				delete(tried, ctid)
			}
		}
		nodes := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOnline }))
		var g errgroup.Group
		g.SetLimit(checksAtOnce)
		for range min(len(nodes), surveyNodes) {
			n := nodes[next%len(nodes)]
			next++
			if c, ok := ctl.due(st, n.Name, tried, now); ok {
				tried[c.CTID] = now
				g.Go(func() error {
					_, _, err := ctl.Blockers(ctx, n, c)
					return err
				})
			}
		}
		_ = g.Wait() // those stay unchecked, and the answer says so
	}
}

// due finds the container of a node whose check is oldest. A node that takes part in a migration is left in peace.
func (ctl *Controller) due(st *store.State, node string, tried map[string]time.Time, now time.Time) (oldest cluster.Container, found bool) {
	for m := range st.MigrationsOf(node) {
		if !m.Closed {
			return oldest, false
		}
	}
	var at time.Time
	for c := range st.ContainersOn(node) {
		last, holds := ctl.Allocator.LastCheck(c.CTID, c.RunGen), clearFor
		if len(last.Blockers) > 0 {
			holds = blockedFor
		}
		if c.State != cluster.ContainerRunning || c.Transition() != "" || c.Task.Open || c.Adopt || c.Spec.FullSandbox || !tried[c.CTID].IsZero() ||
			now.Sub(last.At) < holds || !cluster.Come(c.Changed.Add(settled), now, settled) {
			continue
		}
		if !found || last.At.Before(at) {
			oldest, found, at = c, true, last.At
		}
	}
	return oldest, found
}
