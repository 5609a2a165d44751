//go:build failpoints

package sim

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// slowChecks makes a node's next n checks outlast the masters' patience.
func (o operator) slowChecks(node string, n int) {
	for range n {
		o.at(node, checking, func() error { time.Sleep(16 * time.Second); return nil })
	}
}

func TestRollingAsksAgainAfterASlowCheck(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.slowChecks("n1", 3)
		o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1"}}))
		o.rollingIs(cluster.JobRunning, "waiting for the check of the containers on n1")
		o.reboot("n1")
		o.rollingIs(cluster.JobDone, "")
	})
}

// A resumed job has the whole patience again.
func TestRollingGivesUpAfterSlowChecks(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.slowChecks("n1", 16)
		o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1"}}))
		o.do("wait 170s")
		o.equal("state", o.rolling().State, cluster.JobRunning)
		o.rollingIs(cluster.JobFailed, "could not check container")
		o.equal("on n1", o.on("n1"), "a")
		o.accepted(o.tell("resume", "", ""))
		o.reboot("n1")
		o.rollingIs(cluster.JobDone, "")
	})
}

func TestShutdownEvacuatesAfterASlowCheck(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1; run b on n1")
		api, done := o.shutdownClient("n1")
		defer done()
		o.slowChecks("n1", 1)
		o.accepted(api.EvacuateSelf(o.ctx, &vzpb.EvacuateSelfRequest{OpKey: o.client.key(), Node: "n1", Fallback: string(cluster.FallbackLeave)}))
		o.succeeds(cluster.Maintenance{ID: "1"}, nil)
		o.equal("on n1", o.on("n1"), "")
	})
}
