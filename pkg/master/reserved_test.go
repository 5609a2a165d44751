package master

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestReservedCannotBeGiven(t *testing.T) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		const mac = "02:00:00:00:00:22"
		for name, def := range map[string]string{
			"back": `{"driver":"vxlan","mtu":1400,"vni":7,"gateway_node":"n1","subnets":[{"prefix":"10.50.0.0/24"}]}`,
			"dmz":  `{"driver":"bridged","vlan":30}`, "lan": `{"driver":"bridged","bridge":"br1","subnets":[{"prefix":"10.0.0.0/29"}]}`,
		} {
			w.succeeds(admin.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: name, Json: []byte(def)}))
		}
		for _, a := range w.agents {
			a.do(func() {
				a.info.Net = cluster.NodeNet{Networks: []string{cluster.DefaultNetwork, "lan"}, Addresses: cluster.NewAddressSet("10.0.0.1", "fe80::22", mac)}
			})
		}
		w.running(admin, "web", "n1")
		for what, n := range map[string]cluster.Network{
			"a further address of a node": {Addresses: []string{"10.0.0.1/24"}},
			"its link-local address":      {Addresses: []string{"fe80::22/64"}},
			"its MAC address":             {Interfaces: []cluster.Interface{{Name: "eth1", MAC: mac}}},
			"an overlay's gateway":        {Addresses: []string{"10.50.0.1/24"}},
			"a network's own bridge":      {Bridge: "vzn1"},
			"that of a future network":    {Bridge: "vzn9"},
			"the bridge that one names":   {Bridge: "br1"},
		} {
			body := spec(func(s *cluster.Spec) { s.Net = n })
			for how, err := range map[string]error{
				"create":  errOf(operator.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "c", DryRun: true, SpecJson: body})),
				"restore": errOf(w.restore(operator, body)),
				"clone":   firstOf(operator.Clone(w.ctx, &vzpb.CloneRequest{OpKey: w.opKey(), Name: "web", Clones: []string{"c"}, SpecJson: body})),
				"set": errOf(operator.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", SpecJson: body,
					Fields: []string{cluster.FieldAddresses, cluster.FieldBridge, cluster.FieldInterfaces}})),
			} {
				wantCode(w.t, how+" with "+what, err, codes.FailedPrecondition)
			}
		}
		r, err := operator.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "c", SpecJson: spec(func(s *cluster.Spec) {
			s.Net = cluster.Network{Name: "lan", Addresses: []string{"auto"}}
		})})
		if w.succeeds(r, err); decodeJSON[cluster.Container](w.t, r.Json).Spec.Net.Addresses[0] != "10.0.0.2/29" {
			w.t.Errorf("the pool has given %s", r.Json)
		}
		_, err = admin.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "side", Json: []byte(`{"driver":"bridged","bridge":"vzn1"}`)})
		wantCode(w.t, "a network on another's bridge", err, codes.FailedPrecondition)
		if got := record.Reserved(w.state()); got.Addresses != mac+" 10.0.0.1 10.50.0.1 fe80::22" || len(got.VLANs) != 1 || len(got.VNIs) != 1 {
			w.t.Errorf("reserved: %+v", got)
		}
	})
}

func TestAntiSpoofingNeedsNewAgents(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, admin vzpb.ClusterClient) {
		set := func(format int) error {
			a := w.agents["n1"]
			a.do(func() { a.info.Features.Format = format })
			w.settle(2 * time.Second)
			return errOf(admin.SetNetwork(w.ctx, &vzpb.SetNetworkRequest{OpKey: w.opKey(), Name: cluster.DefaultNetwork, AntiSpoofing: "yes"}))
		}
		wantCode(w.t, "with an old agent", set(cluster.Format4), codes.FailedPrecondition)
		wantCode(w.t, "with a new one", set(cluster.Format5), codes.OK)
		r, err := admin.Verify(w.ctx, &vzpb.VerifyRequest{})
		if w.succeeds(r, err); !strings.Contains(string(r.Json), `"unfiltered"`) {
			w.t.Errorf("n1 has not confirmed it, and verify finds %s", r.Json)
		}
	})
}
