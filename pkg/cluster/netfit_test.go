package cluster

import (
	"fmt"
	"testing"
)

func TestCannotConnect(t *testing.T) {
	node := func(h HostNet) NodeInfo {
		return NodeInfo{Net: NodeNet{Networks: []string{DefaultNetwork, "back", "lan"}, Host: h}}
	}
	plain := node(HostNet{DefaultBridge: "vzbr0", Bridges: []string{"br1", "br2", "vzbr0"},
		Unusable: map[string]string{"br2": "br2 drops"}, Blocked: map[string]string{"lan": "lan drops"}})
	crowded := HostNet{DefaultBridge: "vzbr0"}
	for i := range MaxBridges {
		crowded.Bridges = append(crowded.Bridges, fmt.Sprint("br", i))
	}
	eth1 := func(network string) []Interface { return []Interface{{Name: "eth1", Network: network}} }
	for what, c := range map[string]struct {
		node NodeInfo
		net  Network
		want string
	}{
		"the default bridge":                {plain, Network{}, ""},
		"another bridge":                    {plain, Network{Bridge: "br1"}, ""},
		"a missing bridge":                  {plain, Network{Bridge: "br9"}, "no bridge br9"},
		"a bridge that drops":               {plain, Network{Bridge: "br2"}, "br2 drops"},
		"a network":                         {plain, Network{Name: "back"}, ""},
		"a missing network":                 {plain, Network{Interfaces: eth1("dmz")}, "no network dmz"},
		"a network that drops":              {plain, Network{Name: "back", Interfaces: eth1("lan")}, "lan drops"},
		"a missing default bridge":          {node(HostNet{DefaultBridge: "vzbr0"}), Network{}, "no bridge vzbr0"},
		"eth1 on it":                        {node(HostNet{DefaultBridge: "vzbr0"}), Network{Name: "back", Interfaces: eth1("")}, "no bridge vzbr0"},
		"no default bridge":                 {node(HostNet{DefaultBridge: NoBridge}), Network{}, "no default bridge"},
		"a network without one":             {node(HostNet{DefaultBridge: NoBridge}), Network{Name: "back"}, ""},
		"an agent that does not say":        {node(HostNet{}), Network{Bridge: "br9"}, ""},
		"a list that may be incomplete":     {node(crowded), Network{Bridge: "late"}, ""},
		"which has the default bridge":      {node(crowded), Network{}, "no bridge vzbr0"},
		"an agent without networks":         {NodeInfo{}, Network{Bridge: "br9"}, ""},
		"and parameters that it would miss": {NodeInfo{}, Network{Rate: MinRate}, "agent too old for these network parameters"},
	} {
		if got := c.node.CannotConnect(c.net); got != c.want {
			t.Errorf("%s: %q, want %q", what, got, c.want)
		}
	}
}
