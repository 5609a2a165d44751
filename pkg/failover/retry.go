package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A start that fails after a fail-over is tried on another node. The node that failed is alive, so there is no lease to wait for, and its agent might
// still bring the container up: when it is started anew, say. So it has to let go first. It is ordered to hold the container stopped, under a new
// epoch and a new order; once it has reported that, it never starts it by an older one.
//
//	given ---- start fails ----> leaving ---- let go, and the pause is over ----> given to another node
//	  \---- maxTries of them ----> stays down

const (
	// maxTries is on how many nodes, or how often, one fail-over is tried.
	maxTries = 5
	// firstPause is how long the second try waits; each one after it waits four times as long: seven minutes in all.
	firstPause = 5 * time.Second
)

// Failed tells whether the start that came with c's last fail-over has failed, and something is to follow from that: see [Leave].
func Failed(c cluster.Container) bool {
	return c.Spec.HA && !c.Adopt && !c.Missing && c.Migration == "" && !c.Task.Open && c.Want == cluster.WantRunning && c.State == cluster.ContainerStopped &&
		c.Failover.Order == c.RunGen && c.Failed == c.RunGen && !c.Failover.Leaving && len(c.Failover.Tried) < maxTries
}

// Leave has c's node let go of it, or leaves it there for good after too many tries.
func Leave(c *cluster.Container, now time.Time) {
	f := &c.Failover
	f.Tried = append(slices.Clone(f.Tried), c.Node)
	if len(f.Tried) >= maxTries {
		c.Reason = fmt.Sprintf("it could not be started on %s, and stays down until you start it; the last time: %s", strings.Join(f.Tried, ", "), c.Reason)
		return
	}
	where := "elsewhere"
	if c.Spec.Replica != "" {
		where = "again"
	}
	c.Reason = fmt.Sprintf("it could not be started on %s, and is tried %s: %s", c.Node, where, c.Reason)
	c.Epoch++
	c.RunGen++
	c.Failed, f.Order = c.RunGen, c.RunGen
	f.Leaving, f.Next = true, now.Add(firstPause<<(2*(len(f.Tried)-1)))
}

// Leaving tells whether c's node is to hold it stopped, though it is wanted to run, until it is given to another one. What an operator orders
// meanwhile ends that.
func Leaving(c cluster.Container) bool {
	return c.Spec.HA && !c.Missing && c.Failover.Leaving && c.Failover.Order == c.RunGen && c.Want == cluster.WantRunning && c.State == cluster.ContainerStopped
}

// Due tells whether the pause before the next try is over.
func Due(c cluster.Container, now time.Time) bool {
	return cluster.Come(c.Failover.Next, now, firstPause<<(2*(maxTries-2)))
}

// Again gives c to the next node that tries.
func Again(c *cluster.Container, to cluster.Node) {
	c.Node, c.BootID, c.Failed = to.Name, to.BootID, 0
	c.Epoch++
	c.RunGen++
	c.SpecGen++ // an agent tries each order once, and it may be the same one
	c.Failover.Leaving, c.Failover.Order = false, c.RunGen
}
