package record

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// DefaultStopTimeout is how long init may take to end before it is killed.
const DefaultStopTimeout = 60 * time.Second

// OrderStart orders c to run in the present boot of its node n. Its automatic restarts are counted anew.
func OrderStart(c *cluster.Container, n cluster.Node) {
	DoubtGuard(c)
	c.Want, c.BootID, c.Force, c.Reason, c.Diagnostic, c.Failed = cluster.WantRunning, n.BootID, false, "", cluster.Diagnostic{}, 0
	c.RunGen, c.Reboot, c.Restarts.Count = c.RunGen+1, false, 0
}

// OrderStop orders c to stop.
func OrderStop(c *cluster.Container, force bool, timeout time.Duration) {
	c.Want, c.BootID, c.Force, c.StopTimeout, c.Reason, c.Diagnostic, c.Failed = cluster.WantStopped, "", force, timeout, "", cluster.Diagnostic{}, 0
	c.RunGen, c.Reboot = c.RunGen+1, false
}

// DoubtGuard is called before a container is to run again that has not been seen to stop. Masters before store format 6 gave such a one high
// availability without waiting for its guard, so its node has to confirm that before any failover.
func DoubtGuard(c *cluster.Container) {
	c.HAPending = c.HAPending || c.Spec.HA && c.Want == cluster.WantStopped && c.State == cluster.ContainerRunning && !c.Reboot
}
