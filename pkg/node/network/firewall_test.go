package network

import (
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// firewalled makes a host with br_netfilter, a routed network and an overlay with NAT. Each call of the result is a new agent's first report.
func firewalled(t *testing.T, changes ...func(overlay *cluster.NodeNetwork)) func(FirewallMode) cluster.HostNet {
	c, _ := bridged(t)
	shell(t, "sysctl -w net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1; ip link set lo up")
	subnets := func(n int) []cluster.Subnet {
		return []cluster.Subnet{{Prefix: netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/24", n))}, {Prefix: netip.MustParsePrefix(fmt.Sprintf("fd%d::/64", n))}}
	}
	networks := []cluster.NodeNetwork{
		{NetworkDef: cluster.NetworkDef{Name: "public", ID: 1, Driver: cluster.DriverRouted, Subnets: subnets(40)}},
		{NetworkDef: cluster.NetworkDef{Name: "back", ID: 2, Driver: cluster.DriverVXLAN, VNI: 2, MTU: 1400, Subnets: subnets(50), NAT: true, GatewayNode: "n2",
			NATAddresses: []netip.Addr{netip.MustParseAddr("10.79.0.50")}},
			Peers: []netip.Addr{netip.MustParseAddr("10.79.0.2"), netip.MustParseAddr("10.79.0.3")}},
	}
	for _, change := range changes {
		change(&networks[1])
	}
	return func(mode FirewallMode) cluster.HostNet {
		t.Helper()
		h := &Host{Bridge: c.Bridge, Firewall: mode}
		h.Define(networks)
		status, err := h.Sync(netip.MustParseAddr("10.79.0.1"))
		if err != nil || len(status.Problems) > 0 || status.Host.Untested != "" {
			t.Fatalf("%+v, %v", status, err)
		}
		return status.Host
	}
}

func wantPassing(t *testing.T, h cluster.HostNet) {
	t.Helper()
	if len(h.Unusable)+len(h.Blocked)+len(h.NoRouting)+len(h.NoDNS) > 0 {
		t.Fatalf("%+v", h)
	}
}

// followRemedies runs the commands that the reports name, until there are none.
func followRemedies(t *testing.T, report func() cluster.HostNet) {
	t.Helper()
	for range 4 {
		for _, command := range regexp.MustCompile(`\(run: (.*?)\)`).FindAllStringSubmatch(fmt.Sprint(report()), -1) {
			shell(t, command[1])
		}
	}
	wantPassing(t, report())
}

func TestFirewallIsOpenedForContainersOnly(t *testing.T) {
	for name, rules := range map[string]string{
		"Docker":           "$t -P FORWARD DROP; $t -N DOCKER-USER; $t -A DOCKER-USER -j RETURN; $t -A FORWARD -j DOCKER-USER; $t -A FORWARD -i docker0 -j ACCEPT",
		"a last rule":      "for c in INPUT FORWARD OUTPUT; do $t -A $c -m conntrack --ctstate ESTABLISHED -j ACCEPT; $t -A $c -j REJECT; done",
		"ufw that rejects": "$t -P FORWARD DROP; $t -P INPUT DROP; $t -N ufw-reject-forward; $t -A ufw-reject-forward -j REJECT; $t -A FORWARD -j ufw-reject-forward",
	} {
		for _, backend := range []string{"nft", "legacy"} {
			t.Run(name+" with "+backend, func(t *testing.T) {
				report := firewalled(t)
				both := func(script string) string {
					return shell(t, fmt.Sprintf("for t in iptables-%s ip6tables-%[1]s; do %s; done", backend, script))
				}
				both(rules)
				before, closed := both("$t -S"), report(FirewallCheck)
				if len(closed.Unusable) != 2 || len(closed.Blocked) != 4 || len(closed.NoRouting) != 1 || both("$t -S") != before {
					t.Fatalf("before it is opened: %+v", closed)
				}
				wantPassing(t, report(FirewallOpen))
				opened := both("$t -S")
				for line := range strings.Lines(opened) {
					if strings.HasPrefix(line, "-A VZCLUSTER") && !regexp.MustCompile(`physdev-(in|out) v[zh]\+|-[io] vzn[12] |-[sd] 10\.79\.0\.[23]/32 .* 4789`).MatchString(line) {
						t.Errorf("too wide: %s", line)
					}
				}
				if report(FirewallOpen); both("$t -S") != opened {
					t.Errorf("a second agent has changed the rules to\n%s", both("$t -S"))
				}
				if wantPassing(t, report(FirewallOff)); both("$t -S") != before {
					t.Errorf("turned off, it leaves\n%s", both("$t -S"))
				}
				followRemedies(t, func() cluster.HostNet { return report(FirewallCheck) })
			})
		}
	}
}

func TestFirewallAndNames(t *testing.T) {
	report := firewalled(t, func(n *cluster.NodeNetwork) {
		n.DNS = new(true)
		n.Subnets[0].Gateway, n.Subnets[1].Gateway = netip.MustParseAddr("10.50.0.254"), netip.MustParseAddr("fd50::1")
	})
	shell(t, "for t in iptables-nft ip6tables-nft; do $t -P INPUT DROP; $t -P OUTPUT DROP; done")
	if h := report(FirewallCheck); h.NoDNS["back"] == "" {
		t.Errorf("before it is opened: %+v", h)
	}
	wantPassing(t, report(FirewallOpen))
	opened := shell(t, "nft --handle --stateless list ruleset")
	if report(FirewallOpen); shell(t, "nft --handle --stateless list ruleset") != opened {
		t.Error("a second agent has changed the rules")
	}
	shell(t, "nft 'table inet admin { chain input { type filter hook input priority 0; policy drop; udp dport 4789 accept; }; }'")
	if h := report(FirewallOpen); h.NoDNS["back"] == "" || len(h.Problems()) > 0 {
		t.Errorf("only the names are cut off: %+v", h)
	}
	followRemedies(t, func() cluster.HostNet { return report(FirewallOpen) })
}

func TestAdministratorsRulesDecideFirst(t *testing.T) {
	report := firewalled(t)
	shell(t, "iptables-nft -P FORWARD DROP")
	wantPassing(t, report(FirewallOpen))
	shell(t, "iptables-nft -A FORWARD -d 10.40.0.0/24 -j DROP")
	if h := report(FirewallOpen); len(h.Problems()) != 1 || h.Blocked["public"] == "" {
		t.Errorf("%+v", h)
	}
}

func TestOtherFirewallsAreReported(t *testing.T) {
	const drop = "nft 'table inet filter { chain %s { type filter hook %[1]s priority 0; policy drop; %s }; }'"
	for name, c := range map[string]struct {
		rules                    string
		bridge, blocked, routing int
	}{
		"forward":                {fmt.Sprintf(drop, "forward", "ct state established accept;"), 2, 4, 1},
		"without br_netfilter":   {fmt.Sprintf(drop, "forward", "") + "; sysctl -w net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0", 0, 2, 1},
		"IPv6":                   {fmt.Sprintf(drop, "forward", "meta nfproto ipv4 accept;"), 1, 2, 1},
		"input":                  {fmt.Sprintf(drop, "input", "ip saddr 10.79.0.2 accept;"), 0, 1, 0},
		"output":                 {fmt.Sprintf(drop, "output", "ct state established accept;"), 0, 1, 0},
		"devices by their index": {fmt.Sprintf(drop, "forward", "iif { br0, vzn1, vzn2 } accept;"), 0, 0, 0},
		"outward only":           {fmt.Sprintf(drop, "forward", "ct state established accept; iifname != br0 accept; oifname != vzn2 accept;"), 0, 0, 1},
		"and forwarded ports":    {fmt.Sprintf(drop, "forward", "ct state established accept; iifname != br0 accept; oifname != vzn2 accept; ct status dnat accept;"), 0, 0, 0},
		"only NAT":               {"nft 'table ip nat { chain out { type nat hook postrouting priority 100; masquerade; }; }'", 0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			report := firewalled(t)
			wantPassing(t, report(FirewallOpen))
			shell(t, c.rules)
			before, h := shell(t, "nft list ruleset"), report(FirewallOpen)
			if len(h.Unusable) != c.bridge || len(h.Blocked) != c.blocked || len(h.NoRouting) != c.routing || shell(t, "nft list ruleset") != before {
				t.Fatalf("%+v", h)
			}
			info := cluster.NodeInfo{Net: cluster.NodeNet{Host: h}}
			if name == "IPv6" && (info.CannotConnect(cluster.Network{}) != "" || info.CannotConnect(cluster.Network{Addresses: []string{"fd00::5/64"}}) == "") {
				t.Errorf("only containers with IPv6 are cut off: %+v", h)
			}
			followRemedies(t, func() cluster.HostNet { return report(FirewallOpen) })
		})
	}
}
