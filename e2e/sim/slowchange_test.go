//go:build failpoints

package sim

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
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
