package lifecycle

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// The restart policy. A container that it keeps is wanted running, and its last start counts as failed. So orders, moves, failovers and tasks
// treat it as they treat any container that should run and does not, and each one that gives a new order ends the pause.
//
//	running -- init ends --> pause -- start --> running
//	                           ^--- it fails ---/   \-- MaxRestarts in a row --> stays down

const (
	// firstPause comes before the first restart in a row. Each further one waits three times as long: two minutes in all.
	firstPause = time.Second
	// calm is how long a restart has to last so that the next one is the first again.
	calm = 10 * time.Minute
)

func pauseAfter(restarts int) time.Duration {
	pause := firstPause
	for range restarts {
		pause *= 3
	}
	return pause
}

// tellsExit reports whether a warning says how init has ended.
func tellsExit(w cluster.Warning) bool {
	return w.Diagnostic.Code == cluster.CodeExited || w.Diagnostic.Code == cluster.CodeCrashed
}

// observeExit records how init has ended, and applies the policy. c is no longer wanted running; was is the record from before.
func observeExit(c *cluster.Container, was cluster.Container, r *session.Report, now time.Time) {
	cp, _ := r.Find(c.CTID)
	policy, how, crashed := c.Spec.RestartPolicy(), cp.Warning.Text, cp.Warning.Diagnostic.Code == cluster.CodeCrashed
	switch {
	case tellsExit(cp.Warning):
	case r.Info.Features.Format < cluster.Format6: // the node's record may still be of the agent before
		how = "init has ended, and the agent of " + c.Node + " is too old to tell a crash from a poweroff"
		if policy == cluster.RestartOnFailure {
			hold(c, was.BootID, false)
			record.Explain(c, cluster.CodeNotRestarted, how)
		}
		if policy != cluster.RestartAlways {
			return
		}
	case was.State == cluster.ContainerRunning && policy == cluster.RestartOnFailure:
		c.Want, c.BootID = was.Want, was.BootID // the monitor may be late with a poweroff: it has startGrace
		record.Explain(c, "", "")
		return
	default:
		how, crashed = "init has ended, and its monitor has not recorded how", true
	}
	code := cluster.CodeExited
	if crashed {
		if code = cluster.CodeCrashed; c.OOMKills > was.OOMKills {
			how += ", probably for lack of memory"
		}
		c.Restarts.Crashes++
		c.Restarts.LastCrash = cluster.Crash{At: now.UTC(), Node: c.Node, How: how}
	}
	if restarts(policy, crashed) {
		hold(c, was.BootID, crashed)
		planRestart(c, code, how, now)
		return
	}
	if crashed {
		c.Restarts.Ended, c.Restarts.Failed, c.Restarts.Next = c.RunGen, true, time.Time{}
	}
	record.Explain(c, code, "it ended by itself: "+how)
}

func restarts(policy cluster.RestartPolicy, failed bool) bool {
	return policy == cluster.RestartAlways || policy == cluster.RestartOnFailure && failed
}

// hold keeps c wanted running, with no start to come.
func hold(c *cluster.Container, boot string, failed bool) {
	c.Want, c.BootID, c.Failed = cluster.WantRunning, boot, c.RunGen
	c.Restarts.Ended, c.Restarts.Failed, c.Restarts.Next = c.RunGen, failed, time.Time{}
	c.Failover.Order = 0 // that start has succeeded, so no other node is to try it
}

// planRestart gives a held container its next restart, unless it has had too many.
func planRestart(c *cluster.Container, code, how string, now time.Time) {
	r := &c.Restarts
	if now.Sub(r.Last) >= calm {
		r.Count = 0
	}
	if r.Count >= cluster.MaxRestarts {
		record.Explain(c, cluster.CodeNotRestarted, fmt.Sprintf("it stays down after %d restarts in a row; the last time: %s", r.Count, how))
		return
	}
	pause := pauseAfter(r.Count)
	r.Next = now.Add(pause).UTC()
	record.Explain(c, code, fmt.Sprintf("%s; restart %d of %d follows after %v", how, r.Count+1, cluster.MaxRestarts, pause))
}

// followPolicy orders a restart whose time has come, and plans the next after one that has failed.
func followPolicy(c *cluster.Container, owner cluster.Node, r *session.Report, now time.Time) (wake time.Time) {
	if c.Failed != c.RunGen || !c.StartFailed() || c.Missing || c.Migration != "" {
		return wake
	}
	if c.Restarts.Order == c.RunGen && c.Restarts.Ended != c.RunGen {
		hold(c, c.BootID, true)
		planRestart(c, cmp.Or(c.Diagnostic.Code, cluster.CodeFailed), c.Reason, now)
	}
	if !c.AwaitsRestart() {
		return wake
	}
	switch cp, _ := r.Find(c.CTID); {
	case !restarts(c.Spec.RestartPolicy(), c.Restarts.Failed):
		c.Want, c.BootID, c.Failed, c.Restarts.Next = cluster.WantStopped, "", 0, time.Time{}
		record.Explain(c, cluster.CodeExited, "it ended by itself, and its restart policy was changed before the restart")
	case !cluster.Come(c.Restarts.Next, now, pauseAfter(c.Restarts.Count)):
		return c.Restarts.Next
	case cp.State == cluster.CopyStopped && owner.State.Reporting() && r.BootID == owner.BootID && !c.Task.Open && !c.TaskInDoubt():
		count := c.Restarts.Count
		record.OrderStart(c, owner)
		c.Restarts.Count, c.Restarts.Last, c.Restarts.Order, c.Restarts.Next = count+1, now.UTC(), c.RunGen, time.Time{}
		c.Restarts.Total++
	}
	return wake
}
