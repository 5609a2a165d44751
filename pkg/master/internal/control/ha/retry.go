package ha

import (
	"log/slog"
	"maps"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Retries is the reconciler that has another node try what one could not start after a fail-over. What it does, and when, is in pkg/failover.
func (ctl *Controller) Retries(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	if meta, _ := st.Meta(); meta.HA.Disarmed {
		return nil, time.Time{}
	}
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.HA && c.State == cluster.ContainerStopped }) {
		switch {
		case failover.Failed(c):
		case failover.Leaving(c) && hasLetGo(c, seen.Nodes[c.Node]):
			if !failover.Due(c, now) {
				wake = reconcile.Soonest(wake, c.Failover.Next)
				continue
			}
			wake = reconcile.Soonest(wake, now.Add(again)) // if there is no node for it
		default:
			continue
		}
		steps = append(steps, reconcile.Step{What: "another start of container " + c.CTID, Reserve: func(tx *placement.Txn) (func(), error) { return ctl.retryTx(tx, c.CTID, seen, now) }})
	}
	return steps, wake
}

// hasLetGo tells whether c's node has reported that it knows of the order to hold it stopped, and does, and no task needs it stopped.
func hasLetGo(c cluster.Container, r *session.Report) bool {
	cp, ok := r.Find(c.CTID)
	return ok && !c.Task.Open && !c.TaskInDoubt() && cp.Epoch == c.Epoch && (cp.State == cluster.CopyFailed || cp.State == cluster.CopyStopped && cp.RunGen == c.RunGen)
}

func (ctl *Controller) retryTx(tx *placement.Txn, ctid string, seen session.Snapshot, now time.Time) (func(), error) {
	c, ok := tx.Containers().Get(ctid)
	if !ok || tx.Meta().HA.Disarmed {
		return nil, nil
	}
	was := c
	switch {
	case failover.Failed(c):
		failover.Leave(&c, now)
	case failover.Leaving(c) && hasLetGo(c, seen.Nodes[c.Node]) && failover.Due(c, now):
		defer tx.Rescue(placement.Leeway{Stay: true})()
		to, err := nextTarget(tx, c, now)
		if rpcerr.Refused(err) || err == nil && tx.WayTo(ctid, to.Name).Waits {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		failover.Again(&c, to)
		if relaxed := tx.WayTo(ctid, to.Name).Relaxed; len(relaxed) > 0 {
			c.Failover.Relaxed = relaxed
		}
	default:
		return nil, nil
	}
	c.Changed = now
	tx.PutContainer(c)
	return func() {
		slog.Warn("start after a fail-over", "ctid", ctid, "from", was.Node, "to", c.Node, "epoch", c.Epoch, "tried", c.Failover.Tried, "reason", c.Reason)
	}, nil
}

// nextTarget chooses one that has not tried yet, else another one than the last, else any: what was in the way may have passed.
func nextTarget(tx *placement.Txn, c cluster.Container, now time.Time) (to cluster.Node, err error) {
	if !c.Spec.AllShared() { // no other node has its files
		to, _ = tx.Nodes().Get(c.Node)
		return to, nil
	}
	for _, out := range [][]string{c.Failover.Tried, {c.Node}, nil} {
		refuse := map[string]string{}
		for _, node := range out {
			refuse[node] = "could not start it"
		}
		to, err = target(tx, c, refuse, now)
		if !rpcerr.Refused(err) {
			break
		}
	}
	return to, err
}

// target chooses the node that starts c. exclude says why other nodes are ruled out.
func target(tx *placement.Txn, c cluster.Container, exclude map[string]string, now time.Time) (cluster.Node, error) {
	out := busy(tx, now)
	maps.Copy(out, exclude)
	return tx.Choose(placement.Request{Container: c, Exclude: out})
}
