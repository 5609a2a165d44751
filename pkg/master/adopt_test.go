package master

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// adoptKept adopts container 900, of which n1 has set a copy aside.
func (w *world) adoptKept(c vzpb.ClusterClient, net cluster.Network) *vzpb.ContainerResponse {
	w.t.Helper()
	like, a := w.container(w.running(c, "web", "n1")), w.agents["n1"]
	like.CTID, like.Name, like.IDBase, like.Spec.Net = "900", "db", like.IDBase+cluster.IDRange, net
	raw, err := json.Marshal(cluster.Inventory{Records: []cluster.CopyRecord{{CopyName: cluster.CopyName{CTID: "900", Epoch: 1}, Role: cluster.HeldAsKept, Container: &like}}})
	w.succeeds(nil, err)
	a.do(func() { a.inventory = raw })
	w.settle(3 * time.Second)
	out, err := c.AdoptContainer(w.ctx, &vzpb.AdoptRequest{OpKey: w.opKey(), Name: "900"})
	w.succeeds(nil, err)
	w.settle(3 * time.Second)
	return out
}

func TestAdoptionNamesALostNetwork(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		if out := w.adoptKept(c, cluster.Network{Name: "app"}); !strings.Contains(strings.Join(out.Warnings, ""), "network create app") {
			w.t.Errorf("warnings: %q", out.Warnings)
		}
		if r, err := c.Verify(w.ctx, &vzpb.VerifyRequest{}); err != nil || !strings.Contains(string(r.Json), "network create app") {
			w.t.Errorf("%s, %v", r.GetJson(), err)
		}
	})
}
