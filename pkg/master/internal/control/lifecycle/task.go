package lifecycle

import (
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// observeTask ends a container's open task when its node has reported the result, or cannot any more. It returns false if the container is
// to be observed as usual meanwhile.
func observeTask(c *cluster.Container, owner cluster.Node, r *session.Report, now time.Time) bool {
	t := c.Task
	if t.To != "" {
		return true // it ends with its receiver's task: see endMove
	}
	switch reported := r.TaskOf(*c); {
	case reported.Result != nil && r.BootID == owner.BootID:
		closeTask(c, owner, *reported.Result, now)
		if cp, _ := r.Find(c.CTID); c.ReplacesOnlyRoot() && c.Task.Error != "" && !c.TaskInDoubt() &&
			c.Want == cluster.WantRunning && cp.State == cluster.CopyStopped && !rebooted(*c, owner) {
			_ = c.Move(cluster.ContainerStopped, "") // the task has shut it down before it failed
			record.OrderStart(c, owner)
		}
	case owner.State == cluster.NodeOffline && (!t.AwaitsNode() || t.Cancel):
		closeTask(c, owner, cluster.TaskResult{Error: "its node " + c.Node + " went offline", Diagnostic: cluster.Diagnose(cluster.CodeNodeOffline, cluster.NodeRef(c.Node))}, now)
	default:
		return t.Stops() || t.TakesVolume()
	}
	return true
}

// askAgain is the least time until a node that could not tell how a task has ended is asked again.
const askAgain = 10 * time.Second

// reopenTask opens a task that is in doubt when its node can tell what became of it. Until then nothing is concluded of c but that its files are missing.
func reopenTask(c *cluster.Container, owner cluster.Node, r *session.Report, now time.Time) (wake time.Time) {
	t := &c.Task
	if !owner.State.Reporting() {
		return wake
	}
	if t.Diagnostic.Code == cluster.CodeTaskInDoubt {
		switch cp, there := r.Find(c.CTID); {
		case r == nil || r.BootID != owner.BootID:
			return wake
		case !there || !takeover.Whole(cp.CopyInfo):
			observeMissing(c, r)
			return wake
		case !cluster.Come(t.Ended.Add(askAgain), now, askAgain):
			return t.Ended.Add(askAgain)
		}
	}
	t.Reopen()
	return wake
}

func closeTask(c *cluster.Container, owner cluster.Node, result cluster.TaskResult, now time.Time) {
	if c.Recovering() {
		endRecovery(c, owner, result, now.UTC())
		return
	}
	c.CloseTask(result, now.UTC())
	t := c.Task
	if t.Kind == cluster.TaskImport && t.Error != "" { // nothing remains, so that it can be tried again
		c.RunGen++
		move(c, cluster.ContainerDestroying, cluster.CodeFailed, t.Error)
	}
	if t.Error != "" || !t.Stops() {
		return
	}
	if c.State != cluster.ContainerStopped {
		_ = c.Move(cluster.ContainerStopped, "")
	}
	if t.Kind == cluster.TaskRestoreSnapshot && (t.Memory || c.Want == cluster.WantRunning) {
		record.OrderStart(c, owner)
		return
	}
	c.Want, c.BootID, c.Reason, c.Diagnostic = cluster.WantStopped, "", "", cluster.Diagnostic{}
}
