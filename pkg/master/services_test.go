package master

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestGatewayServicesNeedCurrentAgents(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		w.template("t")
		back := w.overlay(c)
		set := func(r *vzpb.SetNetworkRequest) error {
			r.OpKey, r.Name = w.opKey(), "back"
			return errOf(c.SetNetwork(w.ctx, r))
		}
		forward := func(first, last, target uint32) error {
			return errOf(c.AddForward(w.ctx, &vzpb.AddForwardRequest{OpKey: w.opKey(), Network: "back", Container: "web", Port: first, LastPort: last, TargetPort: target}))
		}
		if def := back(); def.DNS != nil || def.AllowInbound != nil {
			w.t.Errorf("an older gateway is promised to do more: %+v", def)
		}
		w.wantFinding(c, "nat-open")
		w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "web",
			SpecJson: spec(func(s *cluster.Spec) { s.Net = cluster.Network{Name: "back", Addresses: []string{"auto"}} })}))
		wantCode(w.t, "names", set(&vzpb.SetNetworkRequest{Dns: new(true)}), codes.FailedPrecondition)
		wantCode(w.t, "closing it", set(&vzpb.SetNetworkRequest{AllowInbound: new(false)}), codes.FailedPrecondition)

		for _, a := range w.agents {
			a.do(func() {
				if a.name != "n2" {
					a.info.Features.Format = cluster.Format6
				}
				if a.name == "n3" {
					a.info.Net.Host.NoDNS = map[string]string{cluster.AnyNetwork: "dnsmasq is missing"}
				}
			})
		}
		w.settle(2 * time.Second)
		wantCode(w.t, "closing it after the upgrade", set(&vzpb.SetNetworkRequest{AllowInbound: new(false)}), codes.OK)
		wantCode(w.t, "an agent that would open it", set(&vzpb.SetNetworkRequest{GatewayNode: "n2"}), codes.FailedPrecondition)
		wantCode(w.t, "names after the upgrade", set(&vzpb.SetNetworkRequest{Dns: new(true)}), codes.OK)
		wantCode(w.t, "a host without dnsmasq", set(&vzpb.SetNetworkRequest{GatewayNode: "n3"}), codes.FailedPrecondition)
		if r, err := c.Verify(w.ctx, &vzpb.VerifyRequest{}); err != nil || strings.Contains(string(r.Json), "nat-open") {
			w.t.Errorf("verify finds %s, %v", r.GetJson(), err)
		}

		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			def, _ := tx.Networks().Get("back")
			def.NATAddresses = append(def.NATAddresses, cluster.AddrOf("192.0.2.50"))
			tx.Networks().Put(def)
			return nil
		}))
		wantCode(w.t, "a range", forward(10000, 60000, 0), codes.OK)
		wantCode(w.t, "a port in it", forward(60000, 0, 0), codes.FailedPrecondition)
		wantCode(w.t, "one around it", forward(9999, 60001, 0), codes.FailedPrecondition)
		wantCode(w.t, "backwards", forward(20, 10, 0), codes.InvalidArgument)
		wantCode(w.t, "beyond the last port", forward(10, 20, 65530), codes.InvalidArgument)
		wantCode(w.t, "as many shifted ports as may be", forward(1, cluster.MaxShiftedPorts, 2), codes.OK)
		wantCode(w.t, "more", forward(5000, 5001, 2), codes.FailedPrecondition)
		limittest.Measured(w.t, "ports in a network's forwarded ranges that lead to other numbers", cluster.MaxShiftedPorts)

		// A gateway that must leave goes to a host without dnsmasq rather than nowhere.
		for _, a := range w.agents {
			if a.name != "n2" {
				a.do(func() {
					if a.info.Net.Gateways.Fenced = true; a.name == "n1" {
						a.info.Net.Gateways.Leaving = cluster.LeavingHost
					}
				})
			}
		}
		w.settle(5 * time.Second)
		w.wantFinding(c, "its gateway node n3 does not answer for names: dnsmasq is missing")
	})
}

func TestGatewayWithoutNames(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.template("t")
		for _, a := range w.agents {
			a.do(func() {
				if a.info.Features.Format = cluster.Format6; a.name == "n2" {
					a.info.Net.Host.NoDNS = map[string]string{cluster.AnyNetwork: "dnsmasq is missing"}
				}
			})
		}
		w.overlay(c)
		w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "web", Start: true,
			SpecJson: spec(func(s *cluster.Spec) { s.Net = cluster.Network{Name: "back", Addresses: []string{"auto"}} })}))
		w.settle(2 * time.Second)
		set := func(r *vzpb.SetNetworkRequest) error {
			r.OpKey, r.Name = w.opKey(), "back"
			return errOf(c.SetNetwork(w.ctx, r))
		}
		wantCode(w.t, "taking away a name server that works", set(&vzpb.SetNetworkRequest{Dns: new(false)}), codes.FailedPrecondition)
		wantCode(w.t, "a handover", set(&vzpb.SetNetworkRequest{GatewayNode: "n2"}), codes.FailedPrecondition)
		wantCode(w.t, "a forced one", set(&vzpb.SetNetworkRequest{GatewayNode: "n2", Force: true}), codes.OK)
		wantCode(w.t, "taking away one that does not", set(&vzpb.SetNetworkRequest{Dns: new(false)}), codes.OK)
	})
}
