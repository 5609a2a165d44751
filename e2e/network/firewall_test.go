//go:build failpoints

package network

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// TestHostFirewall uses n2, whose forward chain drops.
func TestHostFirewall(t *testing.T) {
	g := start(t, "walled", "n1", "--ipadd 10.77.16.1/16")
	all := connect(t, g)
	problem := func(t *testing.T, there bool) (text string) {
		eventually(t, "n2 reports its firewall", func() bool {
			text = ctl(t, "node show n2")
			return strings.Contains(text, "network problem") == there
		})
		return text
	}

	t.Run("a table that the agent leaves alone makes the node unfit until the named rule is added", func(t *testing.T) {
		sh(t, "n2", "nft 'table inet admin { chain forward { type filter hook forward priority 0; policy drop; }; }'")
		defer problem(t, false)
		defer sh(t, "n2", "nft delete table inet admin")
		text := problem(t, true)
		has(t, text, "firewall drops packets on bridge vzbr0")
		r, err := l.CLI(timely(t), "verify")
		harness.Check(t, err)
		has(t, r.Stdout, "node n2", "nft 'insert rule inet admin forward")
		refused(t, "migrate walled --to n2", 4, "firewall drops")
		for _, command := range regexp.MustCompile(`\(run: (.*)\)`).FindAllStringSubmatch(text, -1) {
			sh(t, "n2", command[1])
		}
		problem(t, false)
		ctl(t, "migrate walled --to n2")
		all.unbroken(t)
	})
	t.Run("its container answers again after a reload of iptables", func(t *testing.T) {
		has(t, sh(t, "n2", "iptables -S FORWARD"), "-P FORWARD DROP")
		sh(t, "n2", lab.DockerFirewall)
		all.unbroken(t)
		eventually(t, "the IPv6 rules are back too", func() bool { return strings.Contains(sh(t, "n2", "ip6tables -S"), "VZCLUSTER-FORWARD") })
		problem(t, false)
	})
}
