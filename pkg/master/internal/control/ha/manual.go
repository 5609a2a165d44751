package ha

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Plan works out an operator's failover of c, or refuses it. It writes nothing.
func (ctl *Controller) Plan(tx *placement.Txn, c cluster.Container, seen session.Snapshot, now time.Time) (p failover.Promotion, err error) {
	if err := record.Usable(c); err != nil {
		return p, err
	}
	owner, _ := tx.Nodes().Get(c.Node)
	if err = takeable(tx.State(), c, owner, seen); err == nil {
		p, err = source(tx.State(), c, seen, now, ctl.Leases)
	}
	if err == nil {
		var to cluster.Node
		to, err = tx.Choose(placement.Request{Container: c, Node: p.To})
		p.To, p.Unfenced = to.Name, failover.Unfenced(c, owner)
	}
	if rpcerr.Refused(err) {
		err = &rpcerr.Refusal{Text: fmt.Sprintf("container %s cannot fail over: %v", record.Label(c), err), Retryable: rpcerr.Retryable(err)}
	}
	if p.Source == cluster.FromStorage && c.Spec.UsesHost() {
		p.Warnings = append(p.Warnings, "it gets the bind mounts and devices of "+p.To)
	}
	return p, err
}

func takeable(st *store.State, c cluster.Container, owner cluster.Node, seen session.Snapshot) error {
	switch m := record.OpenMigration(st.Migrations(), c); {
	case owner.State != cluster.NodeOffline:
		return rpcerr.RefuseForNow("its node %s is %s, not offline; 'migrate' moves it from a node that works", c.Node, owner.State)
	case c.State == cluster.ContainerCreating:
		return rpcerr.Refuse("it was never complete; destroy it")
	case m != nil && (!m.Phase.Decided() || c.Adopt || m.Storage != nil):
		return rpcerr.RefuseForNow("its migration %s is still open; wait for its end", m.ID)
	case c.Spec.AllShared() && c.Task.Open && c.Task.Kind == cluster.TaskRestoreSnapshot:
		return rpcerr.Refuse("its node may be replacing its files with a snapshot's; 'cancel %s' aborts that", c.CTID)
	}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return c.Adopt && n.Name != c.Node }) {
		if r := seen.Nodes[n.Name]; r == nil || len(r.CopiesOf(c.CTID)) > 0 {
			return rpcerr.RefuseForNow("the records were restored, and it may be on node %s by now; 'node show %[1]s' lists what that has reported", n.Name)
		}
	}
	return nil
}

// ByHand carries out what Plan has returned in the same transaction. The caller holds the [session.Registry.Fence] of c's node.
func (ctl *Controller) ByHand(tx *placement.Txn, c cluster.Container, p failover.Promotion, hostOff bool, seen session.Snapshot, now time.Time) error {
	if p.Unfenced != "" && !hostOff {
		return rpcerr.Refuse("container %s may still run on %s, and nothing stops it there: %s; make sure that the host is off, then give --host-is-off",
			record.Label(c), c.Node, p.Unfenced)
	}
	if left := ctl.Leases.Takeover() - now.Sub(seen.LastHeard(c.Node)); left > 0 {
		return rpcerr.RefuseForNow("container %s: the lease of its node %s may not have expired; retry in %v", record.Label(c), c.Node, left.Round(time.Second))
	}
	to, _ := tx.Nodes().Get(p.To)
	c.Adopt, c.HAPending = false, false
	return ctl.give(tx, &c, to, p, now.UTC())
}
