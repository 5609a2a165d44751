//go:build failpoints

package sim

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The check of a container waits for its last change. That must not keep the node's other containers there.
func TestSlowChangeDoesNotRefuseAnEvacuation(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run web on n1; run app on n1")
		o.at("n1", "agent.apply.before", func() error { time.Sleep(40 * time.Second); return nil })
		o.accepted(o.change("web", cluster.Spec{Resources: cluster.Resources{CPUMilli: 200}}, "resources.cpu_milli"))
		o.succeeds(o.evacuate("n1", nil))
	})
}

// The owner of a container changes it just before its node's turn.
func TestSlowChangeDoesNotFailRolling(t *testing.T) {
	operate(t, 4, func(o operator) {
		o.do("run a on n1; run web on n2")
		o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1", "n2"}}))
		o.ready("n1")
		o.accepted(o.tell("begin", "n1", ""))
		o.do("outage n1 20s")
		o.accepted(o.tell("end", "n1", ""))
		o.until("n1 is checked", func() bool { return len(o.rolling().At(cluster.RollingExecuting, cluster.RollingChecking)) == 0 })
		o.at("n2", "agent.apply.before", func() error { time.Sleep(20 * time.Second); return nil })
		o.accepted(o.change("web", cluster.Spec{Resources: cluster.Resources{CPUMilli: 200}}, "resources.cpu_milli"))
		o.do("wait 120s")
		o.reboot("n2")
		o.rollingIs(cluster.JobDone, "")
	})
}
