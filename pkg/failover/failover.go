// Package failover decides which containers of a dead node are started on another one, and what that does to their record. It is pure: the masters
// act on it, `ha status` asks it what would happen, and model/failover searches it for an order of events in which two copies run.
package failover

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// maxCount without a quiet time of Calm in between are too many: perhaps the container kills its hosts.
	maxCount = 3
	// Calm is the time without a fail-over after which earlier ones do not count any more.
	Calm = time.Hour
)

// Doomed tells whether a container is down with its node, and is to be started on another one. heard is when the node's lease began at the latest, m
// the container's open migration, nil if it has none. why: it is down, and stays so; wake: not before then.
//
// It does not matter how sure anybody is that the node is dead. What counts is that its lease is over for so long (takeover, see [cluster.Takeover]) that
// its guard has killed the container by now, whatever has become of the agent (R13).
//
// A migration matters only until it is decided: while it is open the death of either side aborts it. A target that dies after the commit, before it was
// seen to run the container, may have run it: the source's frozen memory is of the past (R11), and what counts is the disk, as after any death.
func Doomed(c cluster.Container, owner cluster.Node, m *cluster.Migration, heard, now time.Time, takeover time.Duration) (yes bool, why string, wake time.Time) {
	if !c.Spec.HA || c.Want != cluster.WantRunning && !c.Reboot || c.Adopt || owner.State != cluster.NodeOffline ||
		(c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped) {
		return false, "", time.Time{}
	}
	switch {
	case owner.Parked:
		return false, "its node was shut down cleanly, or while fail-over was disarmed", time.Time{}
	case owner.Cordoned && owner.Maintenance.State != cluster.NodeDraining: // nobody powers a draining node off on purpose
		return false, "its node is cordoned, which indicates maintenance", time.Time{}
	case c.HAPending:
		return false, "its node had not confirmed yet that it stops it when its lease ends", time.Time{}
	case m != nil && !m.Phase.Decided():
		return false, "its migration " + m.ID + " is still open", time.Time{}
	case c.Task.Open && c.Task.Kind == cluster.TaskRestoreSnapshot:
		return false, "its node may be replacing its files with a snapshot's; 'cancel " + c.CTID + "' aborts that", time.Time{}
	case c.Failover.Count >= maxCount && now.Sub(c.Failover.At) < Calm:
		return false, fmt.Sprintf("it was started elsewhere %d times within %v: it may be crashing its hosts", c.Failover.Count, Calm), c.Failover.At.Add(Calm)
	}
	if at := heard.Add(takeover); now.Before(at) {
		return false, "", at
	}
	return true, "", time.Time{}
}

// Give gives c to another node, with the next epoch.
func Give(c *cluster.Container, to cluster.Node, now time.Time) {
	from := c.Node
	if c.Reboot { // this is its restart
		c.Want, c.Force, c.Reboot = cluster.WantRunning, false, false
	}
	if c.Task.Open {
		c.CloseTask(cluster.TaskResult{Error: "its node " + from + " died"}, now)
	} else if c.TaskInDoubt() {
		c.Task.Diagnostic = cluster.Diagnose(cluster.CodeTakenOver, cluster.ContainerRef(c.CTID))
	}
	c.RevertAttachments()
	if c.State == cluster.ContainerRunning {
		_ = c.Move(cluster.ContainerStopped, "") // an edge of the table
	}
	c.Diagnostic = cluster.Diagnose(cluster.CodeTakenOver, cluster.ContainerRef(c.CTID))
	c.Reason = fmt.Sprintf("node %s died; started on %s", from, to.Name)
	c.Node, c.BootID, c.Failed = to.Name, to.BootID, 0
	if c.Want == cluster.WantStopped {
		c.BootID, c.Reason = "", fmt.Sprintf("node %s died; taken over by %s", from, to.Name)
	}
	if c.Missing {
		c.Missing, c.Untraced, c.Reason = false, false, fmt.Sprintf("node %s has lost its files; taken over by %s", from, to.Name)
	}
	c.Epoch++
	c.RunGen++
	count := 1
	if now.Sub(c.Failover.At) < Calm {
		count += c.Failover.Count
	}
	c.Failover = cluster.Failover{From: from, At: now, Count: count, Order: c.RunGen}
}
