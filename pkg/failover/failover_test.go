package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestDoomed(t *testing.T) {
	takeover := cluster.Takeover(15*time.Second, cluster.DefaultGrace)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		name string
		edit func(c *cluster.Container, n *cluster.Node, m **cluster.Migration, heard *time.Time)
		yes  bool
		says string
		wake time.Duration
	}{
		{"its node is dead", func(*cluster.Container, *cluster.Node, **cluster.Migration, *time.Time) {}, true, "", 0},
		{"it was about to start", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) {
			c.State = cluster.ContainerStopped
		}, true, "", 0},
		{"not for long enough", func(_ *cluster.Container, _ *cluster.Node, _ **cluster.Migration, heard *time.Time) {
			*heard = now.Add(-takeover + time.Second)
		}, false, "", time.Second},
		{"the node is only silent", func(_ *cluster.Container, n *cluster.Node, _ **cluster.Migration, _ *time.Time) {
			n.State = cluster.NodeUnknown
		}, false, "", 0},
		{"without high availability", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) { c.Spec.HA = false }, false, "", 0},
		{"it is to be stopped", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) {
			c.Want = cluster.WantStopped
		}, false, "", 0},
		{"after a restore of the records", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) { c.Adopt = true }, false, "", 0},
		{"it is being destroyed", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) {
			c.State = cluster.ContainerDestroying
		}, false, "", 0},
		{"a clean shutdown", func(_ *cluster.Container, n *cluster.Node, _ **cluster.Migration, _ *time.Time) { n.Parked = true }, false, "shut down cleanly", 0},
		{"a cordoned node", func(_ *cluster.Container, n *cluster.Node, _ **cluster.Migration, _ *time.Time) { n.Cordoned = true }, false, "cordoned", 0},
		{"not yet under guard", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) { c.HAPending = true }, false, "not confirmed", 0},
		{"in a migration", func(_ *cluster.Container, _ *cluster.Node, m **cluster.Migration, _ *time.Time) {
			*m = &cluster.Migration{ID: "7", Phase: cluster.PhaseSwitch}
		}, false, "migration 7", 0},
		{"as the target of one, after the commit", func(_ *cluster.Container, _ *cluster.Node, m **cluster.Migration, _ *time.Time) {
			*m = &cluster.Migration{ID: "7", Phase: cluster.PhaseCommitted}
		}, true, "", 0},
		{"it has brought three nodes down", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) {
			c.Failover = cluster.Failover{At: now.Add(-time.Minute), Count: 3}
		}, false, "3 times", 59 * time.Minute},
		{"that was long ago", func(c *cluster.Container, _ *cluster.Node, _ **cluster.Migration, _ *time.Time) {
			c.Failover = cluster.Failover{At: now.Add(-Calm), Count: 3}
		}, true, "", 0},
	} {
		c := cluster.Container{CTID: "101", State: cluster.ContainerRunning, Want: cluster.WantRunning}
		c.Spec.HA = true
		n, heard := cluster.Node{Name: "n1", State: cluster.NodeOffline}, now.Add(-takeover)
		var m *cluster.Migration
		tc.edit(&c, &n, &m, &heard)
		yes, why, wake := Doomed(c, n, m, heard, now, takeover)
		if yes != tc.yes || !strings.Contains(why, tc.says) || (why == "") != (tc.says == "") {
			t.Errorf("%s: %v, %q", tc.name, yes, why)
		}
		if want := now.Add(tc.wake); (tc.wake == 0) != wake.IsZero() || (tc.wake != 0 && !wake.Equal(want)) {
			t.Errorf("%s: look again at %v, want %v", tc.name, wake, want)
		}
	}
}
