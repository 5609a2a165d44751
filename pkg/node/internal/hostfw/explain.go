package hostfw

import (
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
)

// explain says that a table drops something on a path, and which commands would let it pass.
func explain(t firewall.HostTable, p Path, what string) string {
	if p.Near.Is6() {
		what = "IPv6 " + what
	}
	switch p.Kind {
	case Bridged:
		what += " on bridge " + p.Device.Name
	case Tunnel:
		what = "VXLAN between the nodes"
	case DNS:
		what = "DNS on " + p.Device.Name
	default:
		what += " routed for " + p.Device.Name
	}
	commands := remedy(t, p)
	if len(commands) == 0 {
		return fmt.Sprintf("firewall drops %s (accept them in table %s %s)", what, t.Family, t.Name)
	}
	return fmt.Sprintf("firewall drops %s (run: %s)", what, strings.Join(commands, "; "))
}

// match is one rule of a remedy, for iptables and for nft.
type match struct {
	hook          uint32
	iptables, nft string
}

func remedy(t firewall.HostTable, p Path) (commands []string) {
	if t.Name == "firewalld" {
		return []string{firewalldRemedy(p)}
	}
	for _, m := range matchesOf(t, p) {
		if program := program(t); program != "" && t.Name == "filter" {
			commands = append(commands, fmt.Sprintf("%s -I %s %s -j ACCEPT", program, builtIn[m.hook], m.iptables))
		} else if program == "" {
			for _, chain := range t.Chains[m.hook] {
				commands = append(commands, fmt.Sprintf("nft 'insert rule %s %s %s %s accept'", t.Family, t.Name, chain, m.nft))
			}
		}
	}
	return commands
}

func matchesOf(t firewall.HostTable, p Path) []match {
	const forward = unix.NF_INET_FORWARD
	device := p.Device.Name
	switch {
	case t.Family == "bridge" && p.Kind == Bridged:
		return []match{{forward, "", fmt.Sprintf("meta ibrname %q", device)}}
	case t.Family == "bridge":
		return nil
	case p.Kind == Bridged:
		return []match{{forward, fmt.Sprintf("-i %s -o %[1]s", device), fmt.Sprintf("iifname %q oifname %[1]q", device)}}
	case p.Kind == DNS:
		var all []match
		for _, protocol := range []string{"udp", "tcp"} {
			all = append(all,
				match{unix.NF_INET_LOCAL_IN, fmt.Sprintf("-i %s -p %s --dport %d", device, protocol, dnsPort), fmt.Sprintf("iifname %q %s dport %d", device, protocol, dnsPort)},
				match{unix.NF_INET_LOCAL_OUT, fmt.Sprintf("-o %s -p %s --sport %d", device, protocol, dnsPort), fmt.Sprintf("oifname %q %s sport %d", device, protocol, dnsPort)})
		}
		return all
	case p.Kind != Tunnel:
		return []match{{forward, "-i " + device, fmt.Sprintf("iifname %q", device)}, {forward, "-o " + device, fmt.Sprintf("oifname %q", device)}}
	}
	ip := map[bool]string{false: "ip", true: "ip6"}[p.Near.Is6()]
	return []match{
		{unix.NF_INET_LOCAL_IN, fmt.Sprintf("-s %s -p udp --dport %d", p.span(), vxlanPort), fmt.Sprintf("%s saddr %s udp dport %d", ip, p.span(), vxlanPort)},
		{unix.NF_INET_LOCAL_OUT, fmt.Sprintf("-d %s -p udp --dport %d", p.span(), vxlanPort), fmt.Sprintf("%s daddr %s udp dport %d", ip, p.span(), vxlanPort)},
	}
}

// firewalldRemedy uses firewalld's own terms, since it owns its table.
func firewalldRemedy(p Path) string {
	switch p.Kind {
	case Tunnel:
		return fmt.Sprintf("firewall-cmd --add-port=%d/udp", vxlanPort)
	case Bridged:
		return fmt.Sprintf("firewall-cmd --add-interface=%s; firewall-cmd --add-forward", p.Device.Name)
	case Inward:
		return fmt.Sprintf("firewall-cmd --zone=trusted --change-interface=%s; firewall-cmd --runtime-to-permanent; firewall-cmd --permanent --new-policy=vzcluster; "+
			"for o in --add-ingress-zone=ANY --add-egress-zone=trusted --set-target=ACCEPT; do firewall-cmd --permanent --policy=vzcluster $o; done; firewall-cmd --reload", p.Device.Name)
	}
	return "firewall-cmd --zone=trusted --change-interface=" + p.Device.Name
}

// span is the smallest subnet with a tunnel's ends.
func (p Path) span() netip.Prefix {
	if p.From.IsValid() {
		return p.From.Masked()
	}
	span := netip.PrefixFrom(p.Near, p.Near.BitLen())
	for _, peer := range p.Far {
		for span.Bits() > 0 && !span.Contains(peer) {
			span, _ = p.Near.Prefix(span.Bits() - 1)
		}
	}
	return span
}
