package ha

import (
	"log/slog"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// maxRoomMoves fit into one transaction beside other steps.
	maxRoomMoves = 16
	// spareFor is how long a container is left alone that could not be moved for a failover.
	spareFor = 10 * time.Minute
	// mendPeriod is how often broken rules are looked at, and how long a node must have been back to take a container for them.
	mendPeriod = 10 * time.Second
)

// Spared lists the containers that make no room now: that has just failed.
func (ctl *Controller) Spared(st *store.State, now time.Time) map[string]bool {
	keep := map[string]bool{}
	for m := range st.Migrations().Where(func(m *cluster.Migration) bool {
		return m.Job == cluster.JobFailover && m.Phase == cluster.PhaseFailed && !cluster.Come(m.Changed.Add(spareFor), now, spareFor)
	}) {
		keep[m.CTID] = true
	}
	ctl.refused.Range(func(ctid, at any) bool {
		if now.Sub(at.(time.Time)) < spareFor {
			keep[ctid.(string)] = true
		} else {
			ctl.refused.Delete(ctid)
		}
		return true
	})
	return keep
}

// MakeRoom queues those of the moves that can begin now. The next plan has the others.
func (ctl *Controller) MakeRoom(tx *placement.Txn, room []scheduler.Step, now time.Time) (logged func()) {
	var begun []scheduler.Step
	defer tx.Relax([]cluster.RuleKind{cluster.RuleAffinity})() // a group is apart until its last member has moved
	for _, s := range room {
		c, ok := tx.Containers().Get(s.Container)
		if !ok || c.Node != s.From || c.Migration != "" || len(begun) == maxRoomMoves {
			continue
		}
		switch err := ctl.Move(tx, c, s.To, cluster.PriorityEvacuation, now); {
		case err == nil:
			begun = append(begun, s)
		case s.Stage == 0 && !rpcerr.Retryable(err):
			ctl.refused.Store(c.CTID, now)
		}
	}
	return func() {
		for _, s := range begun {
			slog.Warn("room for a fail-over", "for", s.RoomFor, "ctid", s.Container, "from", s.From, "to", s.To)
		}
	}
}

// Mend is the reconciler that moves a container away from where a failover has put it against its rules, as soon as a node takes it.
func (ctl *Controller) Mend(st *store.State, _ session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	set, _ := st.Settings().Get(cluster.SettingRebalance)
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return len(c.Failover.Relaxed) > 0 && c.Migration == "" && !c.Task.Open && !c.Adopt
	}) {
		steps = append(steps, reconcile.Step{What: "rules of container " + c.CTID, Reserve: func(tx *placement.Txn) (func(), error) {
			return ctl.mend(tx, c.CTID, set.Rebalance.Mode != cluster.RebalanceOff && set.Paused == "", now), nil
		}})
	}
	return steps, now.Add(mendPeriod)
}

func (ctl *Controller) mend(tx *placement.Txn, ctid string, mayMove bool, now time.Time) (logged func()) {
	c, ok := tx.Containers().Get(ctid)
	if !ok || len(c.Failover.Relaxed) == 0 || record.Unlocked(tx.Tx, c) != nil {
		return nil
	}
	broken := tx.Broken(ctid)
	if !slices.ContainsFunc(c.Failover.Relaxed, func(k cluster.RuleKind) bool { return slices.Contains(broken, k) }) {
		c.Failover.Relaxed, c.Changed = nil, now
		tx.PutContainer(c)
		return nil
	}
	if !mayMove || c.Spec.NoRebalance || c.StartFailed() || ctl.Spared(tx.State(), now)[ctid] {
		return nil
	}
	r := placement.Request{Container: c, Arrival: placement.ArrivalOf(c, cluster.ModeAuto), Exclude: map[string]string{}}
	for n := range tx.State().Nodes().Where(func(n *cluster.Node) bool { return !cluster.Come(n.Changed.Add(mendPeriod), now, mendPeriod) }) {
		r.Exclude[n.Name] = "has only just changed"
	}
	to, err := tx.Choose(r)
	if err != nil || !tx.Mends(c, to.Name) || ctl.Move(tx, c, to.Name, cluster.PriorityRebalance, now) != nil {
		return nil
	}
	return func() {
		slog.Info("mending the rules that a fail-over has broken", "ctid", ctid, "from", c.Node, "to", to.Name)
	}
}
