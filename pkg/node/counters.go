package node

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Accountant is an optional interface of a [Runtime] that keeps counters also while a container is stopped.
type Accountant interface {
	// StoppedUsage is Usage for a container that does not run.
	StoppedUsage(ctid string) cluster.Usage
}

// usageOf returns the usage to report for a copy; nil if there is none.
func (a *Agent) usageOf(ctx context.Context, c Copy) *vzpb.Usage {
	switch r, counts := a.cfg.Runtime.(Accountant); {
	case c.State == cluster.CopyRunning:
		if u, err := a.cfg.Runtime.Usage(ctx, c.CTID); err == nil {
			return usagePB(u)
		}
	case c.State == cluster.CopyStopped && counts:
		return usagePB(r.StoppedUsage(c.CTID))
	}
	// The last counters stand: a migration's commit takes them along.
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, before := range a.copies[c.CTID] {
		if counters := before.usage.GetCounters(); counters != nil && (c.State == cluster.CopyFrozen || c.State == cluster.CopyRunning) {
			return &vzpb.Usage{Counters: counters}
		}
	}
	return nil
}

// recount reads the counters of a container that is about to be frozen.
func (a *Agent) recount(ctid string) {
	if _, counts := a.cfg.Runtime.(Accountant); !counts {
		return
	}
	u, err := a.cfg.Runtime.Usage(a.ctx, ctid)
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, c := range a.copies[ctid] {
		if err == nil && c.State == cluster.CopyRunning {
			a.copies[ctid][i].usage = usagePB(u)
		}
	}
}

func countersPB(c *cluster.Counters) *vzpb.Counters {
	if c == nil {
		return nil
	}
	p := &vzpb.Counters{IoprioUnenforced: c.IOPrioUnenforced}
	for _, r := range c.Resources() {
		p.Resources = append(p.Resources, &vzpb.Counter{Held: r.Held, Peak: r.Peak, Limit: r.Limit, Failures: r.Failures, Unenforced: r.Unenforced})
	}
	for _, t := range c.Totals() {
		p.Totals = append(p.Totals, *t)
	}
	return p
}
