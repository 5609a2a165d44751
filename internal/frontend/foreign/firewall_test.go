package foreign

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	filteredConf = "rootfs: local:1\nnet0: name=eth0,firewall=1,ip=192.0.2.10/24,ip6=2001:db8::10/64\n"
	enabled      = "[OPTIONS]\nenable: 1\n"
	clusterFile  = enabled + "[ALIASES]\nOffice 198.51.100.0/24 # a comment\n[IPSET admins] # who may\noffice\n2001:db8:1::/48\n" +
		"[IPSET most]\n10.0.0.0/8\n!10.1.0.0/16\n[group Web]\nIN Web(ACCEPT)\nIN SSH(ACCEPT) -source +admins\n"
)

func firewallOf(t rapid.TB, conf string, files FirewallFiles) (rules []string, notes string) {
	c, err := Parse([]byte(conf))
	if err != nil {
		t.Fatal(err)
	}
	rules, on, err := c.TranslateFirewall(files)
	if err != nil {
		return nil, "error: " + err.Error()
	}
	if !on {
		rules = []string{"off"}
	}
	for _, n := range c.Notes {
		notes += fmt.Sprintf("%s=%s: %s\n", n.Parameter, n.Value, n.Reason)
	}
	return rules, notes
}

func TestFirewall(t *testing.T) {
	for _, c := range []struct{ guest, cluster, conf, rules, note string }{
		{guest: "", rules: "off"},
		{guest: "[RULES]\nIN SSH(ACCEPT)", rules: "off", note: "not in force there"},
		{guest: enabled + "[RULES]\nIN SSH(ACCEPT)", cluster: "[OPTIONS]\nenable: 0", rules: "off", note: "not in force there"},
		{guest: enabled + "[RULES]\nIN SSH(ACCEPT)", conf: "rootfs: x\nnet0: name=eth0", rules: "off", note: "not in force there"},
		{guest: enabled},
		{guest: enabled + "policy_in: ACCEPT\npolicy_out: REJECT", rules: "in any; out none"},
		{guest: "\ufeff[options]\r\nENABLE: 1\r\n[rules]\r\n\tin  accept -p TCP --dport 80,8000:8010 -i net0 -log nolog # web\r\n|IN SSH(ACCEPT)\r\n", rules: "in tcp 80; in tcp 8000-8010"},
		{guest: enabled + "[RULES]\nIN ACCEPT -p icmp\nIN ACCEPT -p udp -dport domain -source 10.0.0.5/24,2001:db8::1", rules: "in icmp from 0.0.0.0/0; in udp 53 from 10.0.0.0/24; in udp 53 from 2001:db8::1"},
		{guest: enabled + "[RULES]\nIN Ping(ACCEPT)", rules: "in icmp", note: "all types"},
		{guest: enabled + "[RULES]\nIN HTTP(ACCEPT) -dest 192.0.2.10", rules: "in tcp 80 from 0.0.0.0/0", note: "the guest or --ipadd adds"},
		{guest: enabled + "[RULES]\nIN HTTP(ACCEPT) -dest 192.0.2.11", note: "all of the container's addresses"},
		{guest: enabled + "[ALIASES]\noffice 10.9.0.1\n[RULES]\nGROUP web\nIN DNS(ACCEPT) -source office -dest 192.0.2.0/24", cluster: clusterFile, note: "--ipadd adds",
			rules: "in tcp 80; in tcp 443; in tcp 22 from 198.51.100.0/24; in tcp 22 from 2001:db8:1::/48; in tcp 53 from 10.9.0.1; in udp 53 from 10.9.0.1"},
		{guest: enabled + "[RULES]\nGROUP web", note: "--cluster-firewall"},
		{guest: enabled + "[RULES]\nIN ACCEPT -source dc/office", note: "--cluster-firewall"},
		{guest: enabled + "[RULES]\nIN ACCEPT -source +most", cluster: clusterFile, note: "no subnet"},
		{guest: enabled + "[RULES]\nIN ACCEPT -source 10.0.0.1-10.0.0.9", note: "no subnet"},
		{guest: enabled + "[RULES]\nIN ACCEPT -source ,", note: "no subnet"},
		{guest: enabled + "[RULES]\nIN ACCEPT -p udp -sport 53", note: "-sport"},
		{guest: enabled + "[RULES]\nIN Amanda(ACCEPT)", note: "macro"},
		{guest: enabled + "[RULES]\nIN SSH(ACCEPT) -i net1", conf: filteredConf + "net1: name=eth1,firewall=1,ip=dhcp", note: "all interfaces"},
		{guest: enabled + "[RULES]\nOUT SMTP(DROP)", rules: "out tcp 1-24; out tcp 26-65535; out udp; out icmp", note: "only TCP, UDP and ICMP"},
		{guest: enabled + "[RULES]\nIN DROP -source 10.64.0.0/10\nIN SSH(ACCEPT) -source 10.0.0.0/8", rules: "in tcp 22 from 10.128.0.0/9; in tcp 22 from 10.0.0.0/10"},
		{guest: enabled + "[RULES]\nIN SSH(ACCEPT) -source 10.0.0.0/30", cluster: enabled + "[IPSET blacklist]\n10.0.0.2", rules: "in tcp 22 from 10.0.0.0/31; in tcp 22 from 10.0.0.3"},
		{guest: enabled + "[IPSET ipfilter-net0]\n192.0.2.10", note: "anti-spoofing"},
		{guest: enabled, conf: "rootfs: x\nnet0: name=eth0,firewall=1,ip=manual", rules: "in udp 68 from 0.0.0.0/0"},
		{guest: enabled + "policy_in: ACCEPT\n[RULES]\nIN DROP -source 10.0.0.1-10.0.0.9", rules: "in any", note: "MORE OPEN"},
		{guest: enabled + "[RULES]\nIN DROP -source 1::1,2000::1,4000::1\nIN Web(ACCEPT)", note: "error: its firewall rules are too many"},
		{guest: enabled + "policy_in: ACCEPT\n[RULES]\nIN DROP -dest 192.0.2.10,fd00::/64", conf: "rootfs: x\nnet0: name=eth0,firewall=1,ip=192.0.2.10/24,ip6=auto", rules: "in any", note: "MORE OPEN"},
		{guest: enabled + "dhcp: 0\n[RULES]\nIN SSH(ACCEPT) -dest 192.0.2.10", conf: filteredConf + "net1: name=eth1,firewall=1,ip=manual", note: "all of the container's addresses"},
		{guest: "rootfs: x", note: "error: its firewall rules: line 1"},
	} {
		files := FirewallFiles{Guest: []byte(c.guest)}
		if c.cluster != "" {
			files.Cluster = []byte(c.cluster)
		}
		if c.conf == "" {
			c.conf = filteredConf
		}
		rules, notes := firewallOf(t, c.conf, files)
		if got := strings.Join(rules, "; "); got != c.rules || !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("%q:\n got %q, %q\nwant %q, %q", c.guest, got, notes, c.rules, c.note)
		}
	}
}

// The rules allow what the first match did.
func TestFirewallKeepsTheOrder(t *testing.T) {
	type line struct {
		accept      bool
		protocol    string
		first, last uint16
		peers       netip.Prefix
	}
	port := rapid.Uint16Range(1, 6)
	address := rapid.Custom(func(t *rapid.T) netip.Addr {
		return netip.AddrFrom4([4]byte{10, 0, 0, rapid.ByteRange(0, 7).Draw(t, "")})
	})
	rapid.Check(t, func(t *rapid.T) {
		text := enabled + "[RULES]\n"
		lines := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) line {
			a, b := port.Draw(t, ""), port.Draw(t, "")
			return line{rapid.Bool().Draw(t, ""), rapid.SampledFrom([]string{"", "tcp", "udp"}).Draw(t, ""), min(a, b), max(a, b),
				netip.PrefixFrom(address.Draw(t, ""), rapid.IntRange(29, 32).Draw(t, "")).Masked()}
		}), 1, 6).Draw(t, "lines")
		for _, l := range lines {
			if text += "IN " + map[bool]string{true: "ACCEPT", false: "DROP"}[l.accept] + " -source " + l.peers.String(); l.protocol != "" {
				text += fmt.Sprintf(" -p %s -dport %d:%d", l.protocol, l.first, l.last)
			}
			text += "\n"
		}
		rules, _ := firewallOf(t, filteredConf, FirewallFiles{Guest: []byte(text)})
		for range 30 {
			protocol, to, peer := rapid.SampledFrom([]string{"tcp", "udp"}).Draw(t, "protocol"), port.Draw(t, "port"), address.Draw(t, "peer")
			i := slices.IndexFunc(lines, func(l line) bool {
				return l.peers.Contains(peer) && (l.protocol == "" || l.protocol == protocol && l.first <= to && to <= l.last)
			})
			got := slices.ContainsFunc(rules, func(text string) bool {
				r, _ := cluster.ParseFirewallRule(text)
				return r.Subnet.Contains(peer) && (r.Protocol == "any" || r.Protocol == protocol) && (r.Ports == nil || r.Ports[0].First <= to && to <= r.Ports[0].Last)
			})
			if got != (i >= 0 && lines[i].accept) {
				t.Fatalf("%s\nbecomes %q, which allows it: %v", text, rules, got)
			}
		}
	})
}

func FuzzFirewall(f *testing.F) {
	f.Add(enabled+"[RULES]\nGROUP web\nOUT DROP -dest +dc/admins -p tcp -dport 1:9\nIN Ping(ACCEPT) -source office", clusterFile)
	f.Fuzz(func(t *testing.T, guest, shared string) {
		rules, _ := firewallOf(t, filteredConf, FirewallFiles{[]byte(guest), []byte(shared)})
		if g, err := (cluster.SecurityGroup{Name: "a"}).Edited(rules, nil); !slices.Equal(rules, []string{"off"}) && (err != nil || !slices.Equal(g.Rules, rules)) {
			t.Errorf("%q is stored as %q: %v", rules, g.Rules, err)
		}
	})
}
