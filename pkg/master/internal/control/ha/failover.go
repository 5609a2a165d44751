package ha

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode"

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

// ByPriority is the order in which containers are started elsewhere.
func ByPriority(a, b cluster.Container) int {
	return cmp.Or(cmp.Compare(b.Spec.HAPriority, a.Spec.HAPriority), cmp.Compare(len(a.CTID), len(b.CTID)), cmp.Compare(a.CTID, b.CTID))
}

// Failovers is the reconciler that starts containers of dead nodes elsewhere.
func (ctl *Controller) Failovers(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	if meta, _ := st.Meta(); meta.HA.Disarmed {
		return nil, time.Time{}
	}
	offline := map[string]bool{}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOffline }) {
		offline[n.Name] = true
	}
	var down []cluster.Container
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.HA && (offline[c.Node] || c.Missing) }) {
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
	slices.SortFunc(down, ByPriority)
	p := &pass{Controller: ctl, down: down, seen: seen, now: now}
	for _, c := range down {
		step := reconcile.Step{What: "fail-over of container " + c.CTID, Reserve: func(tx *placement.Txn) (func(), error) { return p.failOver(tx, c.CTID) }}
		if owner, _ := st.Nodes().Get(c.Node); owner.State == cluster.NodeOffline {
			step.Fence = map[string]time.Time{c.Node: seen.LastHeard(c.Node)}
		}
		steps = append(steps, step)
	}
	return append(steps, reconcile.Step{What: "room for fail-overs", Reserve: p.makeRoom}), reconcile.Soonest(wake, now.Add(again))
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

func (p *pass) failOver(tx *placement.Txn, ctid string) (func(), error) {
	ctl, seen, now := p.Controller, p.seen, p.now
	c, ok := tx.Containers().Get(ctid)
	if !ok || tx.Meta().HA.Disarmed {
		return nil, nil
	}
	owner, _ := tx.Nodes().Get(c.Node)
	if yes, _ := ctl.doomed(c, owner, record.OpenMigration(tx.Migrations(), c), seen, now); !yes {
		return nil, nil
	}
	to, from, relaxed, err := p.automatic(tx, c)
	if rpcerr.Refused(err) {
		why := fmt.Sprintf("its node %s died, and no other can start it now: %v", c.Node, err)
		if c.Missing {
			why = fmt.Sprintf("%s. No other node starts it: %v", record.MissingFiles(c), err)
		}
		if withoutDigits(c.Reason) == withoutDigits(why) { // how much memory is short changes all the time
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
	Give(&c, to, &from, seen, now)
	c.Failover.Relaxed = relaxed
	if err := ctl.Store(tx, c, now); err != nil {
		return nil, err
	}
	ctx := failpoint.About(ctl.Context, ctid)
	if err := failpoint.Before(ctx, failpoint.LeaderFailover); err != nil {
		return nil, err
	}
	return func() {
		slog.Warn("fail-over", "ctid", ctid, "from", was.Node, "to", c.Node, "epoch", c.Epoch, "priority", c.Spec.HAPriority,
			"silent_for", now.Sub(seen.LastHeard(was.Node)), "term", ctl.Term, "data", from.Data(), "relaxed", relaxed)
		_ = failpoint.After(ctx, failpoint.LeaderFailover) // stored is stored
	}, nil
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "0")
}

// Give makes c another node's, with the files that [Source] has found.
func Give(c *cluster.Container, to cluster.Node, p *failover.Promotion, seen session.Snapshot, now time.Time) {
	if p.Source != cluster.FromReplica {
		failover.Give(c, to, now)
		return
	}
	c.RevertAttachments()
	held := seen.Nodes[to.Name].ReplicaOf(c.CTID, now)
	p.Warn(cluster.CodeOlderData, takeover.TakeGiven(c, held.Volumes)...)
	p.Warn(cluster.CodeOlderData, takeover.TakeOrigin(c, held.Origin, takeover.Instant(held.Age, now))...)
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
