package master

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// overlay creates the network back with its gateway on n1. The agents are those of an older release.
func (w *world) overlay(c vzpb.ClusterClient) func() cluster.NetworkDef {
	for _, a := range w.agents {
		a.do(func() { a.info.Net.Networks = []string{cluster.DefaultNetwork, "back"} })
	}
	w.settle(2 * time.Second)
	w.succeeds(c.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "back",
		Json: []byte(`{"driver":"vxlan","mtu":1450,"nat":true,"gateway_node":"n1","subnets":[{"prefix":"10.50.0.0/24"}]}`)}))
	return func() cluster.NetworkDef {
		def, _ := w.state().Networks().Get("back")
		return def
	}
}

func (w *world) wantFinding(c vzpb.ClusterClient, text string) {
	w.t.Helper()
	r, err := c.Verify(w.ctx, &vzpb.VerifyRequest{})
	if w.succeeds(r, err); !strings.Contains(string(r.Json), text) {
		w.t.Errorf("verify finds %s, want %q", r.Json, text)
	}
}

func TestGatewayOnAnOldAgent(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		back := w.overlay(c)
		set := func(r *vzpb.SetNetworkRequest) error {
			r.OpKey, r.Name = w.opKey(), "back"
			return errOf(c.SetNetwork(w.ctx, r))
		}
		w.wantFinding(c, "is not replaced if it fails: its agent is too old")
		wantCode(w.t, "a NAT address", set(&vzpb.SetNetworkRequest{NatAddresses: []string{"192.0.2.50"}}), codes.FailedPrecondition)
		wantCode(w.t, "a handover", set(&vzpb.SetNetworkRequest{GatewayNode: "n2"}), codes.OK)
		w.stop("n2")
		w.settle(5 * time.Minute)
		if !back().MayAnswer("n2") {
			w.t.Errorf("it was replaced: %+v", back())
		}
		w.wantFinding(c, "is not replaced automatically: its agent is too old")
		wantCode(w.t, "a replacement by the admin", set(&vzpb.SetNetworkRequest{GatewayNode: "n3"}), codes.OK)
		if !back().MayAnswer("n3") {
			w.t.Errorf("it was not replaced: %+v", back())
		}
	})
}

func TestForwardGoesWithItsContainer(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.template("t")
		back := w.overlay(c)
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			def, _ := tx.Networks().Get("back")
			def.NATAddresses = append(def.NATAddresses, cluster.AddrOf("192.0.2.50"))
			tx.Networks().Put(def)
			return nil
		}))
		add := func(name, protocol string, port uint32) error {
			return errOf(c.AddForward(w.ctx, &vzpb.AddForwardRequest{OpKey: w.opKey(), Network: "back", Container: name, Protocol: protocol, Port: port}))
		}
		for name, addresses := range map[string][]string{"web": {"auto"}, "bare": nil} {
			w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: name,
				SpecJson: spec(func(s *cluster.Spec) { s.Net = cluster.Network{Name: "back", Addresses: addresses} })}))
		}
		w.settle(2 * time.Second)
		wantCode(w.t, "tcp", add("web", "", 80), codes.OK)
		wantCode(w.t, "udp beside it", add("web", "udp", 80), codes.OK)
		wantCode(w.t, "again", add("web", "tcp", 80), codes.FailedPrecondition)
		wantCode(w.t, "no address", add("bare", "", 81), codes.FailedPrecondition)
		wantCode(w.t, "no container", add("none", "", 81), codes.NotFound)
		wantCode(w.t, "sctp", add("web", "sctp", 81), codes.InvalidArgument)
		wantCode(w.t, "port 65616", add("web", "", 65616), codes.InvalidArgument)
		if !record.Reserved(w.state()).Addresses.Has("192.0.2.50") {
			w.t.Error("guests may claim the NAT address")
		}

		w.succeeds(c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", SpecJson: spec(),
			Edits: []*vzpb.ListEdit{{Field: cluster.FieldAddresses, Remove: []string{"10.50.0.2"}}}}))
		w.wantFinding(c, "port 80/tcp leads nowhere")
		w.succeeds(c.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "web", Force: true}))
		w.settle(5 * time.Second)
		if left := back().Forwards; len(left) > 0 {
			w.t.Errorf("left behind: %+v", left)
		}
	})
}
