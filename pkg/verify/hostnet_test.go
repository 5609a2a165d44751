package verify

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestHostNetworks(t *testing.T) {
	for want, edit := range map[string]func(*cluster.HostNet, *cluster.Network){
		"":                            func(h *cluster.HostNet, _ *cluster.Network) { h.Unusable = map[string]string{"docker0": "drops"} },
		"cut-off container 101 (web)": func(_ *cluster.HostNet, n *cluster.Network) { n.Bridge = "br9" },
		"cut-off container 101 (web),network-unfit node n1": func(h *cluster.HostNet, _ *cluster.Network) { h.Unusable = map[string]string{"vzbr0": "drops"} },
		"network-unfit node n1":                             func(h *cluster.HostNet, _ *cluster.Network) { h.NoRouting = map[string]string{"back": "drops"} },
		"firewall-untested node n1":                         func(h *cluster.HostNet, _ *cluster.Network) { h.Untested = "no tun" },
		"fixed-gateway node n1":                             func(h *cluster.HostNet, _ *cluster.Network) { h.Gateway = netip.MustParseAddr("10.213.0.1") },
	} {
		s := healthy()
		s.Nodes[0].Info.Net.Host = cluster.HostNet{DefaultBridge: "vzbr0", Bridges: []string{"docker0", "vzbr0"}}
		edit(&s.Nodes[0].Info.Net.Host, &s.Containers[0].Spec.Net)
		var got []string
		for _, f := range Check(s) {
			got = append(got, f.Code+" "+f.Object)
		}
		if strings.Join(got, ",") != want {
			t.Errorf("found %q, want %q", got, want)
		}
	}
}

func TestContainerOnAnEarlierNetwork(t *testing.T) {
	s := healthy()
	s.Nodes[0].Info.Net.Stranded = []string{"101"}
	if all := Check(s); len(all) != 1 || all[0].Code != "cut-off" || !strings.Contains(all[0].Do, "restart 101") {
		t.Errorf("%+v", all)
	}
}
