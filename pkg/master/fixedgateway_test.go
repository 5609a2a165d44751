package master

import (
	"net/netip"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestEvacuationNamesAFixedGateway(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		a := w.agents["n1"]
		a.do(func() {
			a.info.Net.Host = cluster.HostNet{DefaultBridge: "vzbr0", Bridges: []string{"vzbr0"}, Gateway: netip.MustParseAddr("10.213.0.1")}
		})
		w.settle(2 * time.Second)
		for node, want := range map[string]bool{"n1": true, "n2": false} {
			r, err := admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{node}, DryRun: true})
			if w.succeeds(r, err); decodeJSON[cluster.Maintenance](w.t, r.Json).WarnsOfFixedGateway(node) != want {
				w.t.Errorf("the plan for %s: %s", node, r.Json)
			}
		}
	})
}
