package node

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// A guard that dies at the last moment of the lease leaves the fencing to the watchdog.
func TestWatchdogResetPrecedesTakeover(t *testing.T) {
	const lease, reset = 15 * time.Second, cluster.DefaultGrace + cluster.FenceMargin
	for _, grace := range []time.Duration{time.Millisecond, time.Second, cluster.DefaultGrace, time.Minute} {
		g := &fakeGuard{}
		a := &Agent{cfg: Config{Watchdog: true}, fence: newFence(g)}
		a.renewFence(&vzpb.Directive{GraceNs: int64(grace)}, lease, false)
		if takeover := cluster.Takeover(lease, grace); g.until == 0 || g.until+reset > takeover-time.Second {
			t.Errorf("grace %v: reset at %v, takeover at %v", grace, g.until+reset, takeover)
		}
	}
}
