package network

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestFirewallsThatBreakArrivingConnections(t *testing.T) {
	const chain = "nft 'table inet filter { chain forward { type filter hook forward priority 0; %s }; }'"
	for name, c := range map[string]struct {
		rules string
		unfit bool
	}{
		"invalid packets":      {fmt.Sprintf(chain, "ct state invalid drop;"), false},
		"no pickup":            {fmt.Sprintf(chain, "ct state invalid drop;") + "; sysctl -w net.netfilter.nf_conntrack_tcp_loose=0", true},
		"new ones without SYN": {fmt.Sprintf(chain, "ct state new tcp flags != syn drop;"), true},
		"one direction":        {fmt.Sprintf(chain, `ct state established accept; meta l4proto tcp iifname "br0" oifname "vzn1" drop;`), true},
	} {
		t.Run(name, func(t *testing.T) {
			report := firewalled(t)
			shell(t, c.rules)
			if h := report(FirewallOpen); strings.Contains(h.Blocked["public"], "begun on another host") != c.unfit {
				t.Fatalf("%+v", h)
			}
			followRemedies(t, func() cluster.HostNet { return report(FirewallOpen) })
		})
	}
}
