package ha

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Source finds the files from which c would go on if its node were dead since its last report. To is empty for shared storage.
//
// The container counts as running until the takeover, although the guard freezes it at the end of the lease. The difference allows for
// the time that the report of the replica's age was under way.
func Source(st *store.State, c cluster.Container, seen session.Snapshot, now time.Time, l session.Leases) (failover.Promotion, error) {
	if c.Spec.AllShared() {
		return failover.Promotion{FailoverPlan: cluster.FailoverPlan{CTID: c.CTID, From: c.Node, Source: cluster.FromStorage}}, nil
	}
	if c.Spec.SharedStorage() != "" {
		return failover.Promotion{}, rpcerr.Refuse("only a part of it is on shared storage")
	}
	down := now.Sub(seen.LastHeard(c.Node)) - l.Takeover()
	if owner, _ := st.Nodes().Get(c.Node); failover.Unfenced(c, owner) != "" || c.Missing {
		down = 0
	}
	if m := record.OpenMigration(st.Migrations(), c); m != nil && m.Phase == cluster.PhaseCommitted && m.Standby {
		if s := standby(st, c, m.Source, seen, now); !s.Silent && s.Busy {
			return failover.Back(c, *m, max(now.Sub(m.Changed), now.Sub(seen.LastHeard(c.Node))), down), nil
		}
	}
	var all []failover.Standby
	for _, node := range c.Replica.Nodes() {
		all = append(all, standby(st, c, node, seen, now))
	}
	p, err := failover.Choose(c, all, down)
	if err != nil {
		return p, &rpcerr.Refusal{Text: err.Error(), Retryable: len(all) > 0}
	}
	return p, nil
}

func standby(st *store.State, c cluster.Container, node string, seen session.Snapshot, now time.Time) failover.Standby {
	n, _ := st.Nodes().Get(node)
	r := seen.Nodes[node]
	return failover.Standby{Node: node, Silent: r == nil || !n.State.Reporting() || !r.Info.Replicas, Busy: len(r.CopiesOf(c.CTID)) > 0, Held: r.ReplicaOf(c.CTID, now)}
}

// unattended is Source, but refuses what only an operator may decide.
func unattended(st *store.State, c cluster.Container, seen session.Snapshot, now time.Time, l session.Leases) (failover.Promotion, error) {
	p, err := Source(st, c, seen, now, l)
	if err == nil && p.Manual != "" {
		err = rpcerr.RefuseForNow("%s; only %s starts it from that", p.Manual, cluster.ContainerRef(c.CTID).Do("failover"))
	}
	return p, err
}
