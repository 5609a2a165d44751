package session

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// counters ignores what a newer agent has appended.
func counters(p *vzpb.Counters) *cluster.Counters {
	if p == nil {
		return nil
	}
	c := &cluster.Counters{IOPrioUnenforced: p.IoprioUnenforced, RootReadOnly: p.RootReadOnly}
	resources, totals := c.Resources(), c.Totals()
	for i, r := range p.Resources[:min(len(p.Resources), len(resources))] {
		*resources[i].Counter = cluster.Counter{Held: r.Held, Peak: r.Peak, Limit: r.Limit, Failures: r.Failures, Unenforced: r.Unenforced}
	}
	for i, t := range p.Totals[:min(len(p.Totals), len(totals))] {
		*totals[i] = t
	}
	return c
}

// oomKills keeps of a usage what the leader has to act on.
func oomKills(u *vzpb.Usage) *vzpb.Usage {
	if totals := u.GetCounters().GetTotals(); len(totals) > 0 && totals[0] > 0 {
		return &vzpb.Usage{Counters: &vzpb.Counters{Totals: totals[:1]}}
	}
	return nil
}

// CountersOf returns the counters that r has of a container, also while it is frozen; nil if none.
func (r *Report) CountersOf(ctid string) *cluster.Counters {
	if r != nil {
		for _, i := range r.ByCTID[ctid] {
			if c := r.Copies[i].Usage.Counters; c != nil {
				return c
			}
		}
	}
	return nil
}
