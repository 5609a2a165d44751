package lifecycle

import (
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// endRecovery closes the import that was to bring a lost node's container to the node to. A success is a failover to older files.
func endRecovery(c *cluster.Container, to cluster.Node, result cluster.TaskResult, now time.Time) {
	if result.Error != "" {
		c.FailRecovery(cluster.TaskResult{Error: result.Error, Diagnostic: result.Diagnostic}, now)
		return
	}
	if result.Template != c.Spec.Template { // a backup has no digest
		result.Warning = strings.Join(append(takeover.TakeOrigin(c, cluster.Origin{Template: result.Template}, c.Task.Source.Taken), result.Warning), "; ")
		result.Warning = strings.TrimSuffix(result.Warning, "; ")
	}
	c.CloseTask(result, now)
	_ = c.Move(cluster.ContainerStopped, "") // an edge of the table
	for _, node := range c.Replica.Nodes() {
		if node != to.Name {
			c.Keep(node, now)
			c.Kept[len(c.Kept)-1].Standby = true
		}
	}
	c.Node = c.Task.Lost.Node
	c.Keep(c.Node, now)
	c.Kept[len(c.Kept)-1].From = c.Replica.Since
	if c.Given = nil; c.Node == to.Name { // the new copy has the present epoch
		c.Kept[len(c.Kept)-1].Epoch--
	}
	c.DiskBefore, c.AttachmentsBefore = nil, nil // the new copy was made by the present spec
	failover.Give(c, to, now)
	if len(c.Replica.Nodes()) > 0 || c.Replica.Since != 0 {
		c.Replica = cluster.Replica{Since: c.Epoch}
	}
	if c.Spec.Storage == "" {
		c.Snapshots = nil
	}
	c.Suspended, c.LastBackup, c.Displaced = cluster.Snapshot{}, c.Task.Source, nil
	c.Failover.Data = "its backup of " + c.Task.Source.Taken.UTC().Format(time.RFC3339)
	c.Reason += " with " + c.Failover.Data
}

// Returns is the reconciler that abandons a recovery when the lost node reports the container after all. Its copy is newer, and may run.
func Returns(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	returned := func(c *cluster.Container) bool {
		if !c.Recovering() {
			return false
		}
		n, _ := st.Nodes().Get(c.Task.Lost.Node)
		cp, has := seen.Nodes[n.Name].Find(c.CTID)
		return has && takeover.Whole(cp.CopyInfo) && cp.Epoch < c.Epoch && n.State == cluster.NodeOnline && (!c.Task.Lost.InPart || cp.State == cluster.CopyRunning)
	}
	for c := range st.Containers().Where(returned) {
		steps = append(steps, reconcile.Step{What: "recovery of container " + c.CTID, Do: func(tx *store.Tx) (func(), error) {
			if is, _ := tx.Containers().Get(c.CTID); returned(&is) {
				is.Changed = now.UTC()
				is.AbandonRecovery("node "+is.Task.Lost.Node+" is back with its newer files, so it stays there", is.Changed)
				tx.Containers().Put(is)
			}
			return nil, nil
		}})
	}
	return steps, wake
}
