package fidelity

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// createArgs has, by group, more arguments for its container.
var createArgs = map[string][]string{}

// shellCases run in the group "network". What show prints after setup must not change.
var shellCases = []struct{ name, setup, show string }{
	{
		"links", "ip link set eth0 mtu 1400 txqueuelen 77 alias uplink promisc on; ip link set lo mtu 9000",
		"cd /sys/class/net; cat eth0/mtu eth0/tx_queue_len eth0/ifalias eth0/flags lo/mtu",
	},
	{
		"addresses", `ip addr add 198.51.100.2/24 brd + dev eth0 label eth0:1; ip addr add 198.51.100.3/24 dev eth0 valid_lft 9000 preferred_lft 9000
		ip addr add 192.0.2.1 peer 192.0.2.2 dev eth0; ip addr add 192.0.2.3 dev lo; ip addr add 2001:db8::2/64 dev eth0 nodad; ip addr add 2001:db8::3/64 dev eth0 nodad`,
		"ip addr | grep inet | sed 's/nodad //; s/tentative //'",
	},
	{
		"routes", `ip route add 203.0.113.200 dev eth0; ip route add 192.0.2.64/28 via 203.0.113.200 mtu 1300 metric 5
		ip route add 192.0.2.80/28 nexthop via 198.51.100.8 weight 2 nexthop via 198.51.100.9; ip route add blackhole 192.0.2.96/28 table 1000
		ip nexthop add id 7 via 198.51.100.7 dev eth0; ip nexthop add id 3 group 7; ip route add 192.0.2.112/28 nhid 3
		ip route add 2001:db8:1::/48 via 2001:db8::1 expires 9000; ip route add unreachable 2001:db8:2::/48
		ip route add 2001:db8:3::/48 nexthop via 2001:db8::8 nexthop via 2001:db8::9; ip route del 192.0.2.2`,
		"ip route show table all | grep -v fe80:: | sed 's/[0-9]*sec//'; ip nexthop",
	},
	{
		"rules", `ip rule add from 192.0.2.0/24 fwmark 7 table 1000; ip rule del pref 32767; ip -6 rule add not to 2001:db8::/32 iif eth0 table 9
		ip addrlabel add prefix 2001:db8::/32 label 99`,
		"ip rule; ip -6 rule; ip addrlabel",
	},
	{
		"neighbours", "ip neigh add 198.51.100.7 lladdr 02:00:00:00:00:07 dev eth0; ip neigh add proxy 2001:db8::77 dev eth0",
		"ip neigh show nud permanent; ip neigh show proxy",
	},
	{
		"sysctls", `cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 0 >ipv4/conf/eth0/forwarding; echo 777 >core/somaxconn
		echo 2 >ipv4/conf/default/arp_ignore; echo 0 >ipv4/conf/lo/arp_ignore; echo 1300 >ipv6/conf/eth0/mtu; echo 0 >ipv6/conf/eth0/accept_ra
		echo 100 >ipv4/ip_unprivileged_port_start; echo 500 6000 >ipv4/ip_local_port_range; seq -s, 1000 2 1400 >ipv4/ip_local_reserved_ports
		echo 700 >ipv4/neigh/eth0/retrans_time_ms; echo 9 >ipv4/neigh/lo/mcast_solicit; echo 4321 >netfilter/nf_conntrack_udp_timeout`,
		"find /proc/sys/net -type f -perm 644 | xargs grep .",
	},
	{
		"nftables", `nft 'table inet t {
			counter hits { packets 5 bytes 500; }
			quota spent { over 10 bytes used 10 bytes; }
			set ranges { type ipv4_addr; flags interval; elements = { 192.0.2.0/28, 192.0.2.16-192.0.2.20, 240.0.0.0/4 }; }
			set pairs { type ipv4_addr . inet_service; flags interval; elements = { 192.0.2.0/24 . 1-5 }; }
			set banned { type ipv6_addr; flags timeout; elements = { 2001:db8::66 timeout 1d }; }
			set seen { type ipv4_addr; flags dynamic; }
			set many { type inet_service; flags interval; }
			chain leaf { udp dport 1 drop; udp dport 2 drop; udp dport 3 counter name hits reject comment "no"; }
			chain in {
				type filter hook input priority 5
				ip saddr @ranges udp dport { 7, 9-11 } limit rate 5/minute log prefix "x" drop
				udp dport vmap { 1 : jump leaf, 2 : drop }
				udp dport 4 add @seen { ip saddr counter } ct state new meta mark set 3
				udp dport 5 jump { ip6 saddr @banned drop; }
				tcp dport 6 tcp option maxseg size set 1200
			}
			chain through { type filter hook forward priority 0; policy drop; }
		}
		table netdev early { chain in { type filter hook ingress device eth0 priority 0; udp dport 8 drop; }; }'
		for from in $(seq 10 1000 6000); do nft "add element inet t many { $(seq -s, $from 2 $((from+998))) }"; done
		handle() { nft -a list chain inet t leaf | sed -n "s/.*dport $1 .*handle //p"; }
		nft delete rule inet t leaf handle $(handle 2); nft insert rule inet t leaf udp dport 12 drop
		nft replace rule inet t leaf handle $(handle 1) udp dport '{ 13, 14 }' drop`,
		"nft -a list table inet t | sed 's/expires [0-9a-z]*//; /@banned\\|^table/s/#.*//'; nft list table netdev early",
	},
	{
		"nftables with high handles", `nft 'table old { chain c { }; }'
		for i in $(seq 11); do { yes add rule old c drop | head -500; echo flush chain old c; } >/rules; nft -f /rules; done
		nft 'add rule old c udp dport { 1, 2 } drop; insert rule old c udp dport 3 accept'`,
		"nft list table old",
	},
	{
		"ipset", `ipset create gap hash:ip; ipset create nets hash:net comment; ipset create both list:set; ipset destroy gap
		ipset add nets 192.0.2.0/24 comment test; ipset add both nets; iptables-nft -A FORWARD -m set --match-set nets src -j DROP`,
		"ipset save",
	},
	{
		"iptables", `for t in iptables-nft ip6tables-nft iptables-legacy ip6tables-legacy; do
			$t -N own; $t -P FORWARD DROP; $t -A FORWARD -m conntrack --ctstate NEW -m comment --comment new -c 3 300 -j own
			$t -A own -p tcp -m multiport --dports 1,2 -j REJECT --reject-with tcp-reset; $t -A own -p udp --dport 3 -j DROP
		done`,
		"for t in iptables-nft ip6tables-nft iptables-legacy ip6tables-legacy; do $t -vS FORWARD; $t -vS own; done",
	},
}

// groups returns the names of the cases in each C file.
func groups(t *testing.T) map[string][]string {
	all := map[string][]string{}
	files, _ := filepath.Glob("testdata/*.c")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		group := strings.TrimSuffix(filepath.Base(file), ".c")
		for _, m := range regexp.MustCompile(`(?m)^CASE\((\w+)\)`).FindAllSubmatch(source, -1) {
			all[group] = append(all[group], string(m[1]))
		}
	}
	return all
}

func TestCarried(t *testing.T) {
	for group, cases := range groups(t) {
		t.Run(group, func(t *testing.T) {
			g := newGuest(t, createArgs[group]...)
			g.start(cases...)
			compare := func() {}
			if group == "network" {
				compare = g.startShellCases()
			}
			g.journey()
			compare()
			g.finish(cases...)
		})
	}
}

// A race between two restored processes, so it has a container to itself.
func TestFilesKeepTheirMountNamespace(t *testing.T) {
	g := newGuest(t)
	g.start("files_beside_foreign_sockets")
	for range 3 {
		g.migrate()
	}
	g.finish("files_beside_foreign_sockets")
}

// Its announcement would reach the frozen container, which CRIU refuses, or never be made.
func TestTentativeAddressIsWaitedFor(t *testing.T) {
	g := newGuest(t)
	g.start("tentative_address")
	g.migrate()
	g.finish("tentative_address")
}

// These cases stay root: dumping another user of a privileged container takes CAP_SYS_RESOURCE.
func TestCarriedPrivileged(t *testing.T) {
	cases := []string{"renamed_socket", "options", "accept_queue_ipv4", "locks_on_mapped_file", "sem_undo", "message_queue"}
	g := newGuest(t, "--privileged")
	g.start(cases...)
	g.migrate()
	g.finish(cases...)
}

// The table that stops TCP must go with the agent.
func TestSourceAgentDies(t *testing.T) {
	cases := []string{"shut_unsent", "closed_unsent_ipv4", "message_queue"}
	g := newGuest(t)
	g.start(cases...)
	trap := g.trap(g.node, failpoint.Journal("source", "shipped").Before(), failpoint.Hold)
	g.must("migrate", g.name, "--to", g.destination, "--detach")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := trap.Wait(ctx)
	if err := errors.Join(err, c.Lab.Kill(g.node, lab.RoleNode, syscall.SIGKILL), trap.Release(), c.Lab.Start(g.node)); err != nil {
		t.Fatal(err)
	}
	err = harness.Poll(ctx, "thaw", time.Minute, func() error {
		if record, err := c.Container(ctx, g.name); err != nil || record.Migration != "" {
			return errors.Join(err, errors.New("the migration is open"))
		}
		_, err := c.Must(ctx, "exec", g.name, "--", "true")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	g.finish(cases...)
}

func (g *guest) startShellCases() (compare func()) {
	for _, s := range shellCases {
		g.sh(s.setup)
	}
	var before [][]string
	for _, s := range shellCases {
		before = append(before, strings.Split(g.sh(s.show)+"(end)", "\n"))
	}
	return func() {
		for i, s := range shellCases {
			after := strings.Split(g.sh(s.show)+"(end)", "\n")
			for n, line := range before[i] {
				if after[n] != line {
					g.t.Errorf("%s: line %d was %q and is %q", s.name, n+1, line, after[n])
					break
				}
			}
		}
	}
}
