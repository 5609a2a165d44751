package master

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestNetworkOfNewContainers(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, admin vzpb.ClusterClient) {
		report := func(bridge string) {
			a := w.agents["n1"]
			a.do(func() {
				a.info.Net = cluster.NodeNet{Networks: []string{cluster.DefaultNetwork, "main"}, Host: cluster.HostNet{DefaultBridge: bridge, Bridges: []string{"br1", "vzbr0"}}}
			})
			w.settle(2 * time.Second)
		}
		choose := func(name string) error {
			return errOf(admin.SetDefaultNetwork(w.ctx, &vzpb.SetDefaultNetworkRequest{OpKey: w.opKey(), Network: name}))
		}
		remove := func() error {
			return errOf(admin.RemoveNetwork(w.ctx, &vzpb.RemoveNetworkRequest{OpKey: w.opKey(), Name: "main"}))
		}
		where := func(raw []byte) string {
			n := decodeJSON[cluster.Container](w.t, raw).Spec.Net
			return fmt.Sprint(n.Name, n.Addresses)
		}
		expect := func(n cluster.Network, want string) {
			w.t.Helper()
			r, err := admin.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "c", DryRun: true, SpecJson: spec(func(s *cluster.Spec) { s.Net = n })})
			if err != nil && !strings.Contains(err.Error(), want) || err == nil && where(r.Json) != want {
				w.t.Errorf("%+v: %s, %v; want %s", n, r.GetJson(), err, want)
			}
		}
		at := func(address string) cluster.Network { return cluster.Network{Addresses: []string{address}} }

		w.succeeds(admin.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "main",
			Json: []byte(`{"driver":"vxlan","mtu":1400,"subnets":[{"prefix":"10.213.0.0/16"}]}`)}))
		report("vzbr0")
		w.running(admin, "web", "n1")
		for bridge, want := range map[string]codes.Code{"br9": codes.FailedPrecondition, "br1": codes.OK} {
			wantCode(w.t, "set --bridge "+bridge, errOf(admin.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web",
				SpecJson: spec(func(s *cluster.Spec) { s.Net.Bridge = bridge }), Fields: []string{cluster.FieldBridge}})), want)
		}
		wantCode(w.t, "an unknown network", choose("side"), codes.NotFound)
		wantCode(w.t, "no network", choose(""), codes.InvalidArgument)
		wantCode(w.t, "a created one", choose("main"), codes.OK)
		wantCode(w.t, "its removal", remove(), codes.FailedPrecondition)

		expect(cluster.Network{}, "main[10.213.0.1/16]")
		expect(at("auto"), "main[10.213.0.1/16]")
		expect(at("10.213.1.1/16"), "main[10.213.1.1/16]")
		expect(at("192.0.2.9/24"), "[192.0.2.9/24]")
		expect(cluster.Network{Name: "main"}, "main[]")
		expect(cluster.Network{Name: cluster.DefaultNetwork}, "[]")
		expect(cluster.Network{Bridge: "br1"}, "[]")
		many, err := admin.CreateContainers(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "c", Count: 2, DryRun: true, SpecJson: spec()})
		if w.succeeds(many, err); where(many.Containers[1].Json) != "main[10.213.0.2/16]" {
			w.t.Errorf("the second of two: %s", many.Containers[1].Json)
		}
		report(cluster.NoBridge)
		expect(at("192.0.2.9/24"), "not in network main")
		wantCode(w.t, "a backup from a bridge", errOf(w.restore(admin, spec(func(s *cluster.Spec) { s.Net = at("192.0.2.9/24") }))), codes.InvalidArgument)

		report("vzbr0")
		wantCode(w.t, "clearing it", choose(cluster.DefaultNetwork), codes.OK)
		expect(cluster.Network{}, "[]")
		wantCode(w.t, "its removal now", remove(), codes.OK)
	})
}
