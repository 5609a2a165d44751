package sim

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestRollingEndsEven(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1; run b on n1; run c on n2; run d on n2; run e on n3; run f on n3")
		o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1", "n2", "n3"}, Rebalance: true}))
		for _, node := range []string{"n1", "n2", "n3"} {
			o.reboot(node)
		}
		o.until("a plan", func() bool { return len(o.rolling().Plans) > 0 || !o.rolling().State.Open() })
		o.do("crash leader 5s")
		o.rollingIs(cluster.JobDone, "")
		on := map[string]int{}
		for c := range o.records.View().Containers().All() {
			on[c.Node]++
		}
		o.equal("containers", on, map[string]int{"n1": 2, "n2": 2, "n3": 2})
		for m := range o.records.View().Migrations().All() {
			o.equal("migration "+m.ID+" is one of maintenance", m.ForMaintenance(), true)
		}
	})
}
