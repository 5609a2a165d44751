package ha

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Fail-over: a container with high availability whose node has died is given to another node that reaches its disk or has its replica, with the next epoch.
//
// Nothing here looks at how sure anybody is that the node is dead. What counts is that its lease is over for so long that its guard has
// killed the container by now, whatever has become of the agent (cluster.Takeover, R13), and that the disk refuses the older epoch. A node that
// comes back just then gets no new lease before the outcome is known (reconcile.Step.Fence).
//
// A committed migration whose target has died is over with that: the source hears it and destroys its frozen copy, and a target that returns
// discards what it held.

const (
	// MaxStarts is how many containers a node starts at a time because of fail-overs: a storm would make all of them late.
	MaxStarts = 4
	// startingFor is after how long such a start does not count any more: it has failed, or never will end.
	startingFor = 2 * time.Minute
	// again is when one for which there was no node is looked at again.
	again = 2 * time.Second
)

// byPriority is the order in which containers are started elsewhere.
func byPriority(a, b cluster.Container) int {
	return cmp.Or(cmp.Compare(b.Spec.HAPriority, a.Spec.HAPriority), cmp.Compare(len(a.CTID), len(b.CTID)), cmp.Compare(a.CTID, b.CTID))
}

// Failovers is the reconciler that starts containers of dead nodes elsewhere.
func (ctl *Controller) Failovers(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	if meta, _ := st.Meta(); meta.HA.Disarmed {
		return nil, time.Time{}
	}
	var down []cluster.Container
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.HA }) {
		owner, _ := st.Nodes().Get(c.Node)
		yes, w := ctl.doomed(c, owner, record.OpenMigration(st.Migrations(), c), seen, now)
		wake = reconcile.Soonest(wake, w)
		if yes {
			down = append(down, c)
		}
	}
	if len(down) == 0 {
		return nil, wake
	}
	if n, err := ctl.Voters(ctl.Context); err != nil || n < cluster.MinVoters {
		slog.Error("no fail-over", "voters", n, "needed", cluster.MinVoters, "err", err)
		return nil, reconcile.Soonest(wake, now.Add(10*again))
	}
	slices.SortFunc(down, byPriority)
	for _, c := range down {
		step := reconcile.Step{What: "fail-over of container " + c.CTID, Reserve: func(tx *placement.Txn) (func(), error) { return ctl.failOverTx(tx, c.CTID, seen, now) }}
		if owner, _ := st.Nodes().Get(c.Node); owner.State == cluster.NodeOffline {
			step.Fence = map[string]time.Time{c.Node: seen.LastHeard(c.Node)}
		}
		steps = append(steps, step)
	}
	return steps, reconcile.Soonest(wake, now.Add(again))
}

// doomed is [failover.Doomed]. A node that has confirmed that it lacks the container is as good as long dead.
func (ctl *Controller) doomed(c cluster.Container, owner cluster.Node, m *cluster.Migration, seen session.Snapshot, now time.Time) (yes bool, wake time.Time) {
	if c.Untraced {
		return false, wake
	}
	heard := seen.LastHeard(c.Node)
	if c.Missing && seen.Nodes[c.Node].HoldsDown(c) {
		owner.State, heard, c.HAPending = cluster.NodeOffline, time.Time{}, false
	}
	yes, _, wake = failover.Doomed(c, owner, m, heard, now, ctl.Leases.Takeover())
	return yes, wake
}

func (ctl *Controller) failOverTx(tx *placement.Txn, ctid string, seen session.Snapshot, now time.Time) (func(), error) {
	c, ok := tx.Containers().Get(ctid)
	if !ok || tx.Meta().HA.Disarmed {
		return nil, nil
	}
	owner, _ := tx.Nodes().Get(c.Node)
	if yes, _ := ctl.doomed(c, owner, record.OpenMigration(tx.Migrations(), c), seen, now); !yes {
		return nil, nil
	}
	to, p, err := ctl.automatic(tx, c, seen, now)
	if rpcerr.Refused(err) {
		why := fmt.Sprintf("its node %s died, and no other can start it now: %v", c.Node, err)
		if c.Missing {
			why = fmt.Sprintf("%s. No other node starts it: %v", record.MissingFiles(c), err)
		}
		if c.Reason == why {
			return nil, nil
		}
		record.Explain(&c, cluster.CodeContainerDown, why)
		c.Changed = now
		tx.PutContainer(c)
		return func() { slog.Error("no node for a fail-over", "ctid", ctid, "reason", why) }, nil
	}
	if err != nil {
		return nil, err
	}
	was := c
	Give(&c, to, &p, seen, now)
	if err := ctl.Store(tx, c, now); err != nil {
		return nil, err
	}
	ctx := failpoint.About(ctl.Context, ctid)
	if err := failpoint.Before(ctx, failpoint.LeaderFailover); err != nil {
		return nil, err
	}
	return func() {
		slog.Warn("fail-over", "ctid", ctid, "from", was.Node, "to", c.Node, "epoch", c.Epoch, "priority", c.Spec.HAPriority,
			"silent_for", now.Sub(seen.LastHeard(was.Node)), "term", ctl.Term, "data", p.Data())
		_ = failpoint.After(ctx, failpoint.LeaderFailover) // stored is stored
	}, nil
}

// automatic chooses where, and from what, the masters start c of their own accord.
func (ctl *Controller) automatic(tx *placement.Txn, c cluster.Container, seen session.Snapshot, now time.Time) (to cluster.Node, p failover.Promotion, err error) {
	if p, err = unattended(tx.State(), c, seen, now, ctl.Leases); err == nil {
		to, err = tx.Choose(placement.Request{Container: c, Node: p.To, Exclude: busy(tx, now)})
	}
	return to, p, err
}

// Give makes c another node's, with the files that [Source] has found.
func Give(c *cluster.Container, to cluster.Node, p *failover.Promotion, seen session.Snapshot, now time.Time) {
	if p.Source != cluster.FromReplica {
		failover.Give(c, to, now)
		return
	}
	c.RevertAttachments()
	p.Warn(cluster.CodeOlderData, takeover.TakeGiven(c, seen.Nodes[to.Name].ReplicaOf(c.CTID, now).Volumes)...)
	failover.Promote(c, to, *p, now)
}

// Store writes a container that was taken from its node, and ends the migration that was bringing it there.
func (ctl *Controller) Store(tx *placement.Txn, c cluster.Container, now time.Time) error {
	c.Changed = now
	if m := record.OpenMigration(tx.Migrations(), c); m != nil && m.Phase == cluster.PhaseCommitted {
		if err := migrate.Apply(m, &c, migrate.Overtake(*m, c.Node, now, ctl.Timeouts), now); err != nil {
			return err
		}
		tx.Migrations().Put(*m)
	}
	tx.PutContainer(c)
	return nil
}

// busy lists the nodes that take no further start now.
func busy(tx *placement.Txn, now time.Time) map[string]string {
	out := map[string]string{}
	for node, n := range startsUnderWay(tx.Tx, now) {
		if n >= MaxStarts {
			out[node] = "busy with other starts"
		}
	}
	return out
}

// startsUnderWay counts, for each node, the containers that it was given by fail-overs and has not started yet.
func startsUnderWay(tx *store.Tx, now time.Time) map[string]int {
	n := map[string]int{}
	for c := range tx.Containers().All() {
		if c.Spec.HA && c.State != cluster.ContainerRunning && c.Failed != c.RunGen && !cluster.Come(c.Failover.At.Add(startingFor), now, startingFor) {
			n[c.Node]++
		}
	}
	return n
}
